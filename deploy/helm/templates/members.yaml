{{- $name := include "kvd.name" . -}}
# The list is not part of the pods, so that scaling restarts none of them.
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d.%s:7400" $name . (include "kvd.nodes" $)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
{{ include "kvd.metadata" (dict "root" . "name" $name) }}
data:
  KVD_CLUSTER_MEMBERS: {{ join "," $members | quote }}

# The list is not part of the pods, so that scaling restarts none of them.
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d.%s-nodes.%s.svc.%s:7400" $.Release.Name . $.Release.Name $.Release.Namespace $.Values.clusterDomain) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
data:
  KVD_CLUSTER_MEMBERS: {{ join "," $members | quote }}

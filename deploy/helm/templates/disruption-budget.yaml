{{- $name := include "kvd.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "kvd.metadata" (dict "root" . "name" $name) }}
spec:
  maxUnavailable: 1
  # Without a quorum no pod is ready, and none could be evicted.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ include "kvd.selector" . }}

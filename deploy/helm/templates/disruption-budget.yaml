apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "kvd.labels" . }}

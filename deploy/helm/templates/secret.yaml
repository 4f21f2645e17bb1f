{{- if not (or .Values.existingSecret .Values.certificates) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
  # It outlives the release, as the volumes do.
  annotations: {helm.sh/resource-policy: keep}
data:
  secret: {{ lookup "v1" "Secret" .Release.Namespace .Release.Name | dig "data" "secret" (randAlphaNum 48 | b64enc) | quote }}
{{- end }}

{{- /* A hook makes it. Its labels differ from those of the nodes' claims, which a restore deletes. */ -}}
{{- define "kvd.newBackupClaim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "kvd.backupClaim" . }}
  labels: {{ merge (dict "app.kubernetes.io/part-of" (include "kvd.name" .)) (.Values.commonLabels | default dict) | toJson }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass | default .Values.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.backup.storage | default "10Gi" | toJson }}}
{{- end }}

{{- with (.Values.backup).schedule }}
{{- $args := list "backup" "/backup" "--keep" ($.Values.backup.keep | default 7 | toJson) "--timeout" "1m" }}
{{- $volume := dict "name" "backup" "persistentVolumeClaim" (dict "claimName" (include "kvd.backupClaim" $)) | toJson }}
{{ include "kvd.cronJob" (dict "root" $ "name" (print (include "kvd.shortName" $) "-backup") "schedule" . "args" $args "volume" $volume) }}
{{- end }}

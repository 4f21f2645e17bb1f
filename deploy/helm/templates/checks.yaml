{{- /* Refuses values that the schema cannot judge. */ -}}
{{- $name := include "kvd.name" . -}}
{{- $live := include "kvd.live" . | fromYaml -}}
{{- $file := (.Values.fromBackup).file -}}

{{- if lt (include "kvd.bytes" (include "kvd.memory" .) | int64) (include "kvd.bytes" "64Mi" | int64) -}}
  {{- fail "memory must be at least 64Mi" -}}
{{- end -}}

{{- with $live.claim -}}
  {{- $size := .resources.requests.storage -}}
  {{- $class := .storageClassName | default "" -}}
  {{- if or (ne (include "kvd.bytes" $size) (include "kvd.bytes" $.Values.storage)) (ne $class ($.Values.storageClass | default "")) -}}
    {{- fail (printf "the volumes of a StatefulSet cannot change: keep storage=%s and storageClass=%q, and edit the claims to grow them" $size $class) -}}
  {{- end -}}
{{- end -}}

{{- if and (.Values.fromBackup).volume (not $file) (or .Release.IsInstall (not (lookup "v1" "ConfigMap" .Release.Namespace $name))) -}}
  {{- fail "fromBackup.volume needs fromBackup.file" -}}
{{- end -}}
{{- if and $file (include "kvd.volumes" .) (ne $file ($live.backup | default "")) -}}
  {{- fail (printf "the pods would keep their data, and ignore fromBackup.file: unset it, restore under another name, or uninstall the release and delete the claims data-%s-N" $name) -}}
{{- end -}}

{{- if and .Values.certificates .Values.clients -}}
  {{- fail "clients needs the shared secret: with certificates, your CA issues those of clients too" -}}
{{- end -}}
{{- if and .Values.certificates .Values.revokedClients -}}
  {{- fail "revokedClients needs the shared secret: with certificates, use kvctl cert revoke" -}}
{{- end -}}
{{- range .Values.clients -}}
  {{- if has .name ($.Values.revokedClients | default list) -}}
    {{- fail (printf "the client %s is in both clients and revokedClients" .name) -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.certificates (.Values.backup).schedule (not .Values.adminCertificate) -}}
  {{- fail "with certificates, backup.schedule needs adminCertificate" -}}
{{- end -}}
{{- if and ((.Values.metrics).prometheusRule).enabled (not ((.Values.metrics).podMonitor).enabled) -}}
  {{- fail "metrics.prometheusRule needs metrics.podMonitor" -}}
{{- end -}}

{{- $needsNewImage := or .Values.clients .Values.revokedClients (.Values.backup).schedule (.Values.metrics).enabled ((.Values.metrics).podMonitor).enabled -}}
{{- if and $needsNewImage (include "kvd.oldImage" .) -}}
  {{- fail "clients, backup and metrics need the image 0.2.0 or later: set image.repository and image.tag" -}}
{{- end -}}

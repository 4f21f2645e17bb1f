{{- /*
Helm renders nothing for a rollback, so each revision has a job that compares it with what runs. An
upgrade that cannot do harm needs no job, and so nothing can hold it up.
*/ -}}
{{- $name := include "kvd.name" . -}}
{{- $job := print (include "kvd.shortName" .) "-prepare" -}}
{{- $live := include "kvd.live" . | fromYaml -}}
{{- $secret := include "kvd.secret" . -}}
{{- $memory := include "kvd.memory" . -}}
{{- $file := (.Values.fromBackup).file -}}
{{- $restores := and $file (not (include "kvd.volumes" .)) | empty | not -}}

{{- $isNeeded := not $live -}}
{{- with $live -}}
  {{- $hasLessMemory := lt (include "kvd.bytes" $memory | int64) (include "kvd.bytes" .memory | int64) -}}
  {{- $isNeeded = or $restores (lt (int $.Values.replicas) (int .replicas)) $hasLessMemory (ne $secret (toString .secret)) -}}
{{- end -}}

{{- $selector := printf "app.kubernetes.io/name=%s,app.kubernetes.io/instance=%s" (include "kvd.app" .) .Release.Name -}}
{{- $args := list "prepare" $name "--selector" $selector "--replicas" (toString .Values.replicas) "--memory" $memory "--secret" $secret -}}
{{- $rules := list (list "apps" "statefulsets" "list") (list "apps" "controllerrevisions" "get") (list "" "persistentvolumeclaims, pods" "list") (list "" "configmaps" "get" $name) -}}

{{- $clientsJob := print (include "kvd.shortName" .) "-clients" -}}
{{- $args = concat $args (list "--clients-job" $clientsJob) -}}
{{- $rules = append $rules (list "batch" "cronjobs" "get" $clientsJob) -}}
{{- $clients := list -}}
{{- range .Values.clients -}}
  {{- $clients = append $clients .name -}}
  {{- $args = concat $args (list "--client" .name) -}}
{{- end -}}
{{- range .Values.revokedClients -}}
  {{- $args = concat $args (list "--revoke" .) -}}
{{- end -}}
{{- range lookup "batch/v1" "CronJob" .Release.Namespace $clientsJob | dig "spec" "jobTemplate" "spec" "template" "spec" "containers" list -}}
  {{- range .args -}}
    {{- if and (contains "=" .) (not (has (splitList "=" . | first) $clients)) -}}
      {{- $isNeeded = true -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "metadata" "annotations" "kvd/clients" "" | splitList " " | compact -}}
  {{- $isNeeded = or $isNeeded (not (has . $clients)) -}}
{{- end -}}

{{- if not (or .Values.existingSecret .Values.certificates) -}}
  {{- $args = append $args "--make-secret" -}}
  {{- $rules = append $rules (list "" "secrets" "get, create, patch" $secret) -}}
{{- end -}}

{{- if and (.Values.backup).schedule (not (.Values.backup).existingClaim) -}}
  {{- $claim := include "kvd.backupClaim" . -}}
  {{- $args = concat $args (list "--make-claim" (include "kvd.newBackupClaim" . | fromYaml | toJson)) -}}
  {{- $rules = append $rules (list "" "persistentvolumeclaims" "get, create, patch" $claim) -}}
  {{- $isNeeded = or $isNeeded (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim)) -}}
{{- end -}}

{{- if $file -}}
  {{- with ((include "kvd.restoreVolume" . | fromJson).persistentVolumeClaim).claimName -}}
    {{- $args = concat $args (list "--need-claim" .) -}}
    {{- $rules = append $rules (list "" "persistentvolumeclaims" "get" .) -}}
  {{- end -}}
{{- end -}}

{{- if and $isNeeded (include "kvd.oldImage" .) -}}
  {{- fail "an install, and an upgrade with a check, need the image 0.2.0 or later: set image.repository and image.tag" -}}
{{- end -}}

{{- $always := list "pre-install" "pre-rollback" -}}
{{- $events := $isNeeded | ternary (append $always "pre-upgrade") $always -}}
{{ include "kvd.account" (dict "root" . "name" $job "rules" $rules "annotations" (include "kvd.hook" (list $events 0) | fromYaml)) }}
---
{{ include "kvd.hookJob" (dict "root" . "name" $job "account" $job "args" $args "annotations" (include "kvd.hook" (list $events 1) | fromYaml)) }}

{{- if $file }}
{{- $events = $restores | ternary $events $always }}
{{- $inspect := dict "root" . "name" (print (include "kvd.shortName" .) "-inspect") "annotations" (include "kvd.hook" (list $events 2) | fromYaml) }}
---
{{ include "kvd.hookJob" (merge $inspect (dict "args" (list "inspect" (print "/backup/" $file)) "volume" (include "kvd.restoreVolume" .) "readOnly" true)) }}
{{- end }}

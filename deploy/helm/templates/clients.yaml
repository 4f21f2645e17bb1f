{{- if or .Values.clients .Values.revokedClients }}
{{- $name := print (include "kvd.shortName" .) "-clients" }}
{{- $args := list "clients" "--timeout" "2m" (include "kvd.name" .) }}
{{- $secrets := list }}
{{- range .Values.clients }}
  {{- $secret := include "kvd.clientSecret" (list $ .) }}
  {{- if or (has $secret $secrets) (eq $secret (include "kvd.secret" $)) }}
    {{- fail (printf "the client %s needs a Secret of its own, and %s is taken" .name $secret) }}
  {{- end }}
  {{- $secrets = append $secrets $secret }}
  {{- $args = append $args (print .name "=" $secret) }}
{{- end }}
{{- range .Values.revokedClients }}
  {{- $args = concat $args (list "--revoke" .) }}
{{- end }}
{{- /* A rule without names would apply to all Secrets. */}}
{{- $rules := empty $secrets | ternary list (list (concat (list "" "secrets" "get, create, patch") $secrets)) }}
{{- $job := dict "root" . "name" $name "account" $name "rules" $rules "args" $args "schedule" "17 * * * *" }}
{{- $pod := include "kvd.jobPod" $job }}
{{ include "kvd.account" $job }}
---
{{ include "kvd.cronJob" $job }}
---
# This is no hook: with --wait, a hook would wait for an application that waits for its Secret.
# A Job cannot change, so each change gives it another name. So does a restore.
apiVersion: batch/v1
kind: Job
{{ include "kvd.metadata" (dict "root" . "name" (printf "%s-%.8s" $name (print $pod (empty (.Values.fromBackup).file | ternary 0 .Release.Revision) | sha256sum))) }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- end }}

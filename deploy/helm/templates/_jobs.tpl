{{/* The Services and the disruption budget must not select these pods. */}}
{{- define "kvd.jobMetadata" -}}
{{- $labels := dict "app.kubernetes.io/name" (print (include "kvd.app" .) "-job") "app.kubernetes.io/instance" .Release.Name -}}
labels: {{ merge $labels ((.Values.jobs).podLabels | default dict) (.Values.commonLabels | default dict) | toJson }}
annotations: {{ (.Values.jobs).podAnnotations | default dict | toJson }}
{{- end }}

{{/*
A pod that runs `kvctl chart`. Takes root and args. It may take an account for the API of Kubernetes,
a volume for /backup as JSON, and readOnly for that.
*/}}
{{- define "kvd.jobPod" -}}
{{- $values := .root.Values -}}
{{- $secret := empty $values.certificates | ternary (include "kvd.secret" .root) $values.adminCertificate -}}
{{- $resources := "{requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}" | fromYaml -}}
metadata:
  {{- include "kvd.jobMetadata" .root | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: {{ not (empty .account) }}
  {{- with .account }}
  serviceAccountName: {{ . }}
  {{- end }}
  {{- include "kvd.pod" .root | nindent 2 }}
  {{- if not $values.imagePullSecrets }}
  {{- /* The nodes may have the right to pull from their account. */}}
  {{- with (lookup "v1" "ServiceAccount" .root.Release.Namespace ($values.serviceAccountName | default "default")).imagePullSecrets }}
  imagePullSecrets: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- with ($values.affinity).nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  containers:
    - name: kvctl
      {{- include "kvd.container" .root | nindent 6 }}
      command: [kvctl, chart]
      args: {{ toJson .args }}
      terminationMessagePolicy: FallbackToLogsOnError
      resources: {{ ($values.jobs).resources | default $resources | toJson }}
      env:
        - {name: KVCTL_ENDPOINTS, value: "{{ include "kvd.nodes" .root }}:7400"}
        {{- if not $values.certificates }}
        - {name: KVD_CLUSTER_SECRET_FILE, value: /secret/secret}
        {{- else if $secret }}
        - {name: KVCTL_CA, value: /secret/ca.crt}
        - {name: KVCTL_CERT, value: /secret/tls.crt}
        - {name: KVCTL_KEY, value: /secret/tls.key}
        {{- end }}
      volumeMounts:
        {{- if $secret }}
        - {name: secret, mountPath: /secret, readOnly: true}
        {{- end }}
        {{- if .volume }}
        - {name: backup, mountPath: /backup, readOnly: {{ .readOnly | default false }}}
        {{- end }}
  volumes:
    {{- with $secret }}
    # A hook runs before the Secret exists.
    - {name: secret, secret: {secretName: {{ quote . }}, defaultMode: 288, optional: true}}
    {{- end }}
    {{- with .volume }}
    - {{ . }}
    {{- end }}
{{- end }}

{{/*
The account of a job. Takes what kvd.metadata takes, and rules: lists of a group, a resource, verbs
and names.
*/}}
{{- define "kvd.account" -}}
apiVersion: v1
kind: ServiceAccount
{{ include "kvd.metadata" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "kvd.metadata" . }}
rules:
  {{- range .rules }}
  - apiGroups: [{{ index . 0 | quote }}]
    resources: [{{ index . 1 }}]
    verbs: [{{ index . 2 }}]
    {{- with slice . 3 }}
    resourceNames: {{ toJson . }}
    {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "kvd.metadata" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ .name }}, namespace: {{ .root.Release.Namespace | quote }}}
{{- end }}

{{/* The annotations of a hook. Takes a list of its events and its weight. */}}
{{- define "kvd.hook" -}}
helm.sh/hook: {{ first . | join "," }}
helm.sh/hook-weight: {{ last . | quote }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* Takes what kvd.metadata and kvd.jobPod take. */}}
{{- define "kvd.hookJob" -}}
apiVersion: batch/v1
kind: Job
{{ include "kvd.metadata" . }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 600
  template:
    {{- include "kvd.jobPod" . | nindent 4 }}
{{- end }}

{{/* Takes what kvd.metadata and kvd.jobPod take, and a schedule. */}}
{{- define "kvd.cronJob" -}}
apiVersion: batch/v1
kind: CronJob
{{ include "kvd.metadata" . }}
spec:
  schedule: {{ .schedule | quote }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that cannot start would hold up all later ones.
      activeDeadlineSeconds: 3600
      template:
        {{- include "kvd.jobPod" . | nindent 8 }}
{{- end }}

{{/* Takes a list of a value and its defaults. */}}
{{- define "kvd.securityContext" -}}
{{- $context := last . | fromYaml -}}
{{- range $field, $value := first . -}}
  {{- $_ := set $context $field $value -}}
{{- end -}}
securityContext: {{ dig "enabled" true $context | ternary (omit $context "enabled") dict | toJson }}
{{- end }}

{{/* What all pods have. */}}
{{- define "kvd.pod" -}}
enableServiceLinks: false
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with $value }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- $defaults := "{runAsNonRoot: true, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}" }}
{{ include "kvd.securityContext" (list .Values.podSecurityContext $defaults) }}
{{- end }}

{{/* What all containers have. */}}
{{- define "kvd.container" -}}
{{- $image := .Values.image -}}
{{- if kindIs "string" $image -}}
image: {{ $image | quote }}
{{- else -}}
image: {{ printf "%s:%s" $image.repository (include "kvd.text" ($image.tag | default .Chart.AppVersion)) | quote }}
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}
{{- $defaults := "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}" }}
{{ include "kvd.securityContext" (list .Values.containerSecurityContext $defaults) }}
{{- end }}

{{/* Not empty if the tag of the image names a release before 0.2.0, whose `kvctl chart` cannot run these jobs. */}}
{{- define "kvd.oldImage" -}}
{{ regexFind ":v?0[.]1[.][0-9]+(@|$)" (include "kvd.container" . | fromYaml).image }}
{{- end }}

{{/* The container of a node, for the StatefulSet and for a recovery. Takes root, and nodeName as YAML. It ends within `env`. */}}
{{- define "kvd.node" -}}
{{- $nodeName := .nodeName -}}
{{- with .root -}}
{{- $name := include "kvd.name" . -}}
{{- $memory := include "kvd.memory" . -}}
{{- $resources := dict "requests" (dict "cpu" .Values.cpu "memory" $memory) "limits" (dict "memory" $memory) -}}
{{ include "kvd.container" . }}
resources: {{ mergeOverwrite $resources (.Values.resources | default dict) | toJson }}
envFrom:
  - configMapRef: {name: {{ $name | quote }}}
env:
  - {name: KVD_NODE_NAME, {{ $nodeName }}}
  - {name: KVD_NODE_ADVERTISE, value: "$(KVD_NODE_NAME).{{ include "kvd.nodes" . }}:7400"}
  - {name: KVD_CLUSTER_NAME, value: {{ include "kvd.clusterName" . | quote }}}
  - {name: KVD_CLUSTER_SERVICE, value: "{{ include "kvd.nodes" . }}:7400"}
  {{- if .Values.certificates }}
  - {name: KVD_CLUSTER_CERTS_DIR, value: /secret}
  {{- else }}
  - {name: KVD_CLUSTER_SECRET_FILE, value: /secret/secret}
  - {name: KVD_TLS_HOSTS, value: {{ include "kvd.hosts" . | quote }}}
  {{- end }}
  {{- range $key, $value := .Values.env }}
  {{- if not (kindIs "invalid" $value) }}
  - {name: {{ $key | quote }}, value: {{ include "kvd.text" $value | quote }}}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Both Services and the pod, in each form that DNS resolves. */}}
{{- define "kvd.hosts" -}}
{{- $name := include "kvd.name" . -}}
{{- $hosts := list -}}
{{- range list $name (print $name "-nodes") (print "$(KVD_NODE_NAME)." $name "-nodes") -}}
  {{- $host := print . "." $.Release.Namespace -}}
  {{- $hosts = concat $hosts (list . $host (print $host ".svc") (print $host ".svc." $.Values.clusterDomain)) -}}
{{- end -}}
{{ concat $hosts (.Values.hosts | default list) | join "," }}
{{- end }}

{{- define "kvd.nodeMounts" -}}
- {name: data, mountPath: /data}
- {name: secret, mountPath: /secret, readOnly: true}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "kvd.nodeVolumes" -}}
- name: secret
  secret:
    secretName: {{ include "kvd.secret" . | quote }}
    defaultMode: 288 # 0440
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

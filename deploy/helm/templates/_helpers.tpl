{{/*
Names and values. With --reuse-values, Helm keeps the defaults of the chart that first made the release,
through all such upgrades. So any value that the chart of 0.1.2 lacks may be missing.
*/}}

{{/* A subchart that runs under the name of its release keeps that. */}}
{{- define "kvd.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name -}}
{{- if and (not .Values.fullnameOverride) (contains "/charts/" .Template.BasePath) -}}
  {{- $service := lookup "v1" "Service" .Release.Namespace (print $name "-nodes") -}}
  {{- $labels := dig "spec" "selector" dict $service -}}
  {{- if not (deepEqual $labels (dict "app.kubernetes.io/name" "kvd" "app.kubernetes.io/instance" $name)) -}}
    {{- $name = printf "%s-%s" $name (lower .Chart.Name) -}}
  {{- end -}}
{{- end -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "the name %q must begin with a letter, and have at most 52 small letters, digits and dashes: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The name, with room for the endings of jobs. */}}
{{- define "kvd.shortName" -}}
{{- $name := include "kvd.name" . -}}
{{- gt (len $name) 44 | ternary (print (trunc 38 $name) (sha256sum $name | trunc 6)) $name -}}
{{- end }}

{{/* Two subcharts of one release differ by their aliases. */}}
{{- define "kvd.app" -}}
{{- eq (include "kvd.name" .) .Release.Name | ternary "kvd" .Chart.Name -}}
{{- end }}

{{- define "kvd.selector" -}}
{app.kubernetes.io/name: {{ include "kvd.app" . | quote }}, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{/* Takes root and name, and may take labels and annotations. */}}
{{- define "kvd.metadata" -}}
{{- $selector := include "kvd.selector" .root | fromYaml -}}
metadata:
  name: {{ .name | quote }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels: {{ merge dict (.labels | default dict) $selector (.root.Values.commonLabels | default dict) | toJson }}
  {{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "kvd.nodes" -}}
{{ include "kvd.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kvd.clusterName" -}}
{{ .Values.clusterName | default (include "kvd.name" .) }}
{{- end }}

{{- define "kvd.secret" -}}
{{ coalesce .Values.certificates .Values.existingSecret (include "kvd.name" .) }}
{{- end }}

{{/* Takes a list of the root and a client. */}}
{{- define "kvd.clientSecret" -}}
{{ (last .).secretName | default (printf "%s-client-%s" (include "kvd.name" (first .)) (last .).name) }}
{{- end }}

{{- define "kvd.backupClaim" -}}
{{ (.Values.backup).existingClaim | default (print (include "kvd.name" .) "-backups") }}
{{- end }}

{{- define "kvd.restoreVolume" -}}
{{- $claim := dict "persistentVolumeClaim" (dict "claimName" (include "kvd.backupClaim" .)) -}}
{{ merge (dict "name" "backup") (.Values.fromBackup.volume | default $claim) | toJson }}
{{- end }}

{{/* Helm would print a large number with an exponent. */}}
{{- define "kvd.text" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{- define "kvd.memory" -}}
{{ include "kvd.text" (((.Values.resources).limits).memory | default .Values.memory) }}
{{- end }}

{{/* Takes a quantity. */}}
{{- define "kvd.bytes" -}}
{{- $text := include "kvd.text" . -}}
{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- $factors := dict "m" 0.001 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 -}}
{{ mulf (trimSuffix $unit $text) (get $factors $unit) | int64 }}
{{- end }}

{{/* What runs, as YAML. It is empty before an install, and for tools that only render. */}}
{{- define "kvd.live" -}}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvd.name" .)).spec }}
{{- $members := lookup "v1" "ConfigMap" $.Release.Namespace (include "kvd.name" $) | dig "data" "KVD_CLUSTER_MEMBERS" "" }}
replicas: {{ splitList "," $members | len | max .replicas }}
claim: {{ (first (.volumeClaimTemplates | default list)).spec | toJson }}
{{- range .template.spec.volumes }}
{{- if eq .name "secret" }}
secret: {{ (.secret).secretName | quote }}
{{- end }}
{{- end }}
{{- range .template.spec.containers }}
{{- if eq .name "kvd" }}
memory: {{ ((.resources).limits).memory | default "1024Ti" | quote }}
{{- range .env }}
{{- if eq .name "KVD_CLUSTER_FROM_BACKUP" }}
backup: {{ trimPrefix "/backup/" .value | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Empty unless one of the pods has a volume. */}}
{{- define "kvd.volumes" -}}
{{- range until (int .Values.replicas) -}}
{{ lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "kvd.name" $) .) | dig "metadata" "name" "" }}
{{- end -}}
{{- end }}

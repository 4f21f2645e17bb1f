{{- $name := include "kvd.name" . }}
{{- $job := print .Release.Namespace "/" $name }}
{{- if ((.Values.metrics).podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "kvd.metadata" (dict "root" . "name" $name "labels" .Values.metrics.podMonitor.labels) }}
spec:
  selector:
    matchLabels: {{ include "kvd.selector" . }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}

{{- if ((.Values.metrics).prometheusRule).enabled }}
{{- $text := .Files.Get "prometheus.rules.yml" | replace "`journalctl -u kvd` on that machine" "`kubectl logs` for that pod" }}
{{- $rules := (first (fromYaml $text).groups).rules }}
{{- /* Each release has these rules, so they must select only its own series. */}}
{{- $own := printf "job=%q" $job }}
{{- range $rules }}
  {{- $expr := regexReplaceAll `\bkvd_\w+` (replace `job="kvd"` $own .expr) (print "${0}{" $own "}") }}
  {{- $_ := set . "expr" (replace "}{" "," $expr) }}
{{- end }}
{{- $cronJobs := printf `{namespace=%q,cronjob=~"%s-(backup|clients)"}` .Release.Namespace (include "kvd.shortName" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "kvd.metadata" (dict "root" . "name" $name "labels" .Values.metrics.prometheusRule.labels) }}
spec:
  groups:
    - name: kvd
      rules:
        {{- toYaml $rules | nindent 8 }}
        # These series come from kube-state-metrics.
        - alert: KvdJobFails
          expr: >-
            kube_cronjob_status_last_schedule_time{{ $cronJobs }}
            unless kube_cronjob_status_last_successful_time >= kube_cronjob_status_last_schedule_time
          for: 90m
          labels: {severity: warning}
          annotations:
            summary: "The job {{ "{{ $labels.cronjob }}" }} fails"
            description: "Run `kubectl logs` for its last pod."
{{- end }}

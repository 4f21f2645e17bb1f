{{- $name := include "kvd.name" . -}}
# A pod for the steps after a lost majority. No value starts it, or a rollback could do so again.
apiVersion: v1
kind: ConfigMap
{{ include "kvd.metadata" (dict "root" . "name" (print $name "-recovery")) }}
data:
  pod: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: {{ $name }}-recovery
      namespace: {{ .Release.Namespace | quote }}
      {{- include "kvd.jobMetadata" . | nindent 6 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "kvd.pod" . | nindent 6 }}
      containers:
        - name: kvd
          command: [kvd, recover, apply, /data, --require-all, --confirm, {{ include "kvd.clusterName" . | quote }}]
          {{- include "kvd.node" (dict "root" . "nodeName" "value: SURVIVOR") | nindent 10 }}
          volumeMounts:
            {{- include "kvd.nodeMounts" . | nindent 12 }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-SURVIVOR}}
        {{- include "kvd.nodeVolumes" . | nindent 8 }}

{{- $name := .Release.Name -}}
{{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No node is ready without the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "kvd.labels" . }}
  template:
    metadata:
      labels: {{ include "kvd.labels" . }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with $value }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "kvd.labels" . }}
      containers:
        - name: kvd
          image: {{ .Values.image | quote }}
          envFrom:
            - configMapRef: {name: {{ $name }}}
          env:
            - {name: KVD_NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KVD_NODE_ADVERTISE, value: "$(KVD_NODE_NAME).{{ $name }}-nodes.{{ $domain }}:7400"}
            - {name: KVD_CLUSTER_NAME, value: {{ .Values.clusterName | default $name | quote }}}
            - {name: KVD_CLUSTER_SERVICE, value: "{{ $name }}-nodes.{{ $domain }}:7400"}
            {{- if .Values.certificates }}
            - {name: KVD_CLUSTER_CERTS_DIR, value: /secret}
            {{- else }}
            - {name: KVD_CLUSTER_SECRET_FILE, value: /secret/secret}
            - {name: KVD_TLS_HOSTS, value: "{{ $name }},{{ $name }}.{{ .Release.Namespace }},{{ $name }}.{{ .Release.Namespace }}.svc,{{ $name }}.{{ $domain }}{{ range .Values.hosts }},{{ . }}{{ end }}"}
            {{- end }}
            {{- with .Values.fromBackup.file }}
            - {name: KVD_CLUSTER_FROM_BACKUP, value: {{ print "/backup/" . | quote }}}
            {{- end }}
            {{- range $key, $value := .Values.env }}
            - {name: {{ $key }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
            {{- end }}
          ports:
            - {name: quic, containerPort: 7400, protocol: UDP}
            - {name: https, containerPort: 7480}
            - {name: etcd, containerPort: 2379}
          # A node replays its log without HTTP for as long as it must, and a restart would not help it.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: {{ .Values.cpu }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- if .Values.fromBackup.volume }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- end }}
      volumes:
        - name: secret
          secret:
            secretName: {{ coalesce .Values.certificates .Values.existingSecret $name }}
            defaultMode: 288 # 0440
        {{- with .Values.fromBackup.volume }}
        - name: backup
          {{- toYaml . | nindent 10 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage }}}

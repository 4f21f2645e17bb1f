# For the nodes, which must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "kvd.labels" . }}
  ports:
    - {name: quic, port: 7400, protocol: UDP}
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "kvd.labels" . }}
spec:
  selector: {{ include "kvd.labels" . }}
  ports:
    - {name: https, port: 7480}
    - {name: etcd, port: 2379}

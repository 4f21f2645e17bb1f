# Built from deploy/Containerfile. A string, such as kvd:0.2.0, works too.
image:
  repository: kvd
  # By default the version of the chart.
  tag: ""
  pullPolicy: ""
imagePullSecrets: []

# The name of the pods and Services: by default RELEASE, and in a subchart RELEASE-kvd. It cannot change.
fullnameOverride: ""
# Remove the members before you lower this.
replicas: 3

# A node keeps within this limit. The data may take 44 % of 128Mi, and 63 % of 1Gi.
memory: 1Gi
cpu: 100m
# Requests and limits that go over those two.
resources: {}
# These two cannot change. To grow the volumes, edit their claims.
storage: 10Gi
storageClass: ""

# A Secret with the key `secret`. Without one, the install makes it, outside of the release.
existingSecret: ""
# In place of a shared secret: a Secret with ca.crt, tls.crt and tls.key of your own CA.
certificates: ""
# With `certificates`: such a Secret of an administrator, for backups and for checks.
adminCertificate: ""
# The name in those certificates; by default that of the pods.
clusterName: ""

# Each entry, such as {name: app}, gets the Secret NAME-client-app, or the one in its `secretName`.
clients: []
# Names to revoke, such as [app]. A client can leave `clients` only if it is named here, or is revoked already.
revokedClients: []

backup:
  # As for a CronJob, such as "0 3 * * *". Without it there are no backups.
  schedule: ""
  # The volume needs room for one more.
  keep: 7
  # Without it, the claim NAME-backups is made once, outside of the release.
  existingClaim: ""
  storage: 10Gi
  storageClass: ""

# A backup to found the cluster from.
fromBackup:
  # Its path in the volume; `latest` is the newest scheduled one.
  file: ""
  # All pods mount it, such as {persistentVolumeClaim: {claimName: backups}}. By default the claim of `backup`.
  volume: {}

metrics:
  # Serves probes and metrics to anybody, on port 7481 without TLS.
  enabled: false
  # For the Prometheus Operator. The monitor opens that port too, and the rules need the monitor.
  podMonitor: {enabled: false, labels: {}}
  prometheusRule: {enabled: false, labels: {}}

# The Service for HTTPS and the etcd API.
service:
  type: ClusterIP
  annotations: {}
# Further hosts for certificates from the shared secret, such as that of a load balancer.
hosts: []
clusterDomain: cluster.local

# Further settings, such as {KVD_LIMITS_VALUE_BYTES: 2MiB}.
env: {}
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
serviceAccountName: ""

# Fields go over the defaults, which meet the standard "restricted" with fsGroup 65532.
# `enabled: false` leaves a context out; OpenShift needs that for the first.
podSecurityContext: {enabled: true}
containerSecurityContext: {enabled: true}

# By default the pods prefer different machines and zones.
affinity: {}
# A constraint without a labelSelector selects these pods.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""

commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

# The pods that check a change, issue certificates and save backups. They need no sidecar.
jobs:
  resources: {}
  podLabels: {}
  podAnnotations: {}

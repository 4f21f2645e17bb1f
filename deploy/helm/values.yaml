# Built from deploy/Containerfile.
image: kvd:0.1.3
imagePullSecrets: []
# Remove the members before you lower this.
replicas: 3

# A node keeps within this limit.
memory: 1Gi
cpu: 100m
storage: 10Gi
storageClass: ""

# A Secret with the key `secret`. Without one, the first install makes it. Tools that only render
# the chart, such as Argo CD, need one: they would make another secret each time.
existingSecret: ""
# In place of a shared secret: a Secret with ca.crt, tls.crt and tls.key of your own CA.
certificates: ""
# The name in those certificates; by default that of the release.
clusterName: ""

# A backup to found the cluster from, and a volume with it that all pods can mount, such as
# {persistentVolumeClaim: {claimName: backups}}.
fromBackup:
  file: ""
  volume: {}

# Further hosts for certificates from the shared secret, such as that of a load balancer.
hosts: []
# Further settings, such as {KVD_LIMITS_VALUE_BYTES: 2MiB}.
env: {}
clusterDomain: cluster.local
nodeSelector: {}
tolerations: []

# docs/guides/kubernetes.md explains how to install and operate this chart.

image:
  # Required. No public image exists yet, so build deploy/Dockerfile and push it to your registry.
  repository: ''
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# The number of peers. Changing it restarts no pod. Before you lower it, decommission the last peers.
replicaCount: 3

# The buckets by name, as in a config file. A leader bucket defaults to `voters: 3`.
buckets:
  default: { policy: lww }

# Further fields of docs/reference/config.md, such as `log: { level: debug }`.
# In an IPv6 cluster, set `host: '::'`.
config: {}

# The name of a Secret whose key `secret` holds the cluster secret. By default, the chart generates one.
# Set it if your tool renders the chart without access to the cluster, as Argo CD and `helm template` do.
existingSecret: ''

backup:
  # Where scheduled backups go: s3://bucket/prefix, or a directory that all pods share. Empty disables them.
  to: ''
  everyMs: 3600000
  keep: 24

# A backup, or a location of backups, from which pods with empty volumes rebuild a lost cluster.
restoreFrom: ''
# A new name separates this rebuild from earlier rebuilds from the same location.
generation: ''

# The name of a Secret with the AWS_* variables for `backup.to` and `restoreFrom`.
s3Secret: ''
# An existing ServiceAccount for the pods. If it has a cloud role, S3 needs no Secret.
serviceAccountName: ''

# Kubernetes does not allow changes to these two after the installation. Resize the claims themselves instead.
persistence:
  size: 10Gi
  # Default: the cluster's default storage class. Do not use NFS or SMB.
  storageClass: ''

resources:
  requests: { cpu: 250m, memory: 1Gi }
  # Required, in Mi or Gi. The JavaScript heap is limited to 60% of it.
  limits: { memory: 1Gi }

# How long a peer may take to replay its log or to restore a backup, before the kubelet restarts it.
startupTimeoutSeconds: 600
# How long a rolling update waits after a pod is ready. Clients find the pod's new address only after their
# DNS cache has expired, which takes 30 seconds in a typical CoreDNS setup.
minReadySeconds: 30

networkPolicy:
  enabled: true
  # The clients that may connect, as NetworkPolicy peers. The default admits all pods of the namespace.
  from:
    - podSelector: {}

# Needs the Prometheus Operator. Add the namespace of Prometheus to `networkPolicy.from`.
serviceMonitor:
  enabled: false
  # The name of a Secret whose key `token` holds a token with the grant `read @cluster:*`.
  tokenSecret: ''
  interval: 30s
  labels: {}
  # Default: no verification, because each peer has its own self-signed certificate.
  tlsConfig: {}

# The chart adds the label selector to each constraint.
topologySpreadConstraints:
  - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway }
# Default: the peers prefer different nodes.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise the kubelet makes every file, including the private key, group-writable at each mount.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
clusterDomain: cluster.local

# Chart values that turn on every option.
image: { repository: example/rumeur, tag: next, pullPolicy: Always, pullSecrets: [registry] }
replicaCount: 7
buckets:
  visits: { policy: counter }
  seats: { policy: leader, voters: 5, forward: false }
config:
  cluster: { name: shop }
  host: '::'
  allowedHosts: [db.example.com]
  tls: { certFile: /tls/tls.crt, keyFile: /tls/tls.key }
  limits: { valueBytes: 2097152 }
existingSecret: own-secret
backup: { to: 's3://backups/shop', everyMs: 86400000, keep: 7 }
restoreFrom: s3://backups/old
generation: second
s3Secret: s3
serviceAccountName: backups
persistence: { size: 100Gi, storageClass: fast }
resources:
  limits: { memory: 1500Mi, cpu: 2 }
startupTimeoutSeconds: 3600
minReadySeconds: 0
networkPolicy:
  from: [{ namespaceSelector: { matchLabels: { team: shop } } }]
serviceMonitor:
  enabled: true
  tokenSecret: metrics
  labels: { release: prometheus }
  tlsConfig: { serverName: db.example.com }
topologySpreadConstraints: [{ topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule }]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{ matchExpressions: [{ key: ssd, operator: Exists }] }]
nodeSelector: { pool: data }
tolerations: [{ key: data, operator: Exists }]
priorityClassName: system-cluster-critical
podAnnotations: { team: shop }
podLabels: { team: shop }
extraEnv: [{ name: TZ, value: UTC }]
extraVolumes: [{ name: tls, secret: { secretName: tls } }]
extraVolumeMounts: [{ name: tls, mountPath: /tls }]
clusterDomain: example.internal

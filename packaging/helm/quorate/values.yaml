# Pods. 1, 3 or 5 nodes vote in plain mode, more are replicas. NOTES.txt says what belongs to a change of the number.
replicas: 3
# Nodes with which the store begins. Leave it as it was when replicas changes: a node that has lost its disk finds the others by it.
initialNodes: 3

# false: a plain server. Any Redis client works, every node takes every command, and one executes the writes.
# true: a cluster, for more data or writes than one machine takes. Clients must know Redis Cluster and run in Kubernetes.
cluster: false

image:
  repository: ghcr.io/quorate/quorate
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

auth:
  # Secret with the keys "password", of clients, and "nodes", by which nodes prove that they belong together. For metrics.serviceMonitor also
  # "username": default. Empty: the release's name. It must be there, unless the two values below make it.
  existingSecret: ""
  password: ""
  nodes: ""

tls:
  enabled: false
  # Secret with tls.crt, tls.key and ca.crt, as cert-manager makes it. The certificate is for clients and nodes: with the name of the service and
  # *.RELEASE-nodes.NAMESPACE.svc.
  existingSecret: ""
  authClients: "no" # yes: clients show a certificate of the CA; optional: they may

# Lines of redis.conf. A value here needs an upgrade of the release, which restarts one pod after the other; CONFIG SET changes all nodes at once.
# Without save "" each node writes dump.rdb, a copy for redis-server that no acknowledgement waits for.
config: |
  save ""

# The server sees the memory limit and answers -OOM before it is reached: GOMEMLIMIT isn't needed. Plan for twice the data, and give all nodes the
# same. maxmemory, in config, has the store evict keys instead: about half of the limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

storage:
  size: 10Gi # up to eight times the data
  className: "" # of a disk that syncs quickly: each write waits for it. Empty: the cluster's default
  accessModes: [ReadWriteOnce]

# The volume at /tmp (TMPDIR). A point-in-time restore, and a backup that is encrypted or in one file,
# need space for the data there. Empty: an emptyDir on the machine's disk.
tmpVolume: {}

# Additions to the container and the pod, in the syntax of Kubernetes, for example the credentials of
# a log archive: extraEnvFrom: [{secretRef: {name: archive-keys}}]
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
# An existing service account, for example one with an IAM role on EKS. Empty: the namespace's default.
serviceAccountName: ""

service:
  type: ClusterIP
  annotations: {}

metrics:
  # For the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}

# DoNotSchedule: never two nodes on one machine. A machine with two of three takes the majority with it.
spread: ScheduleAnyway
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# For the last writes and for handing over what a node leads; more with dump.rdb.
terminationGracePeriodSeconds: 120

# Number of pods. In plain mode, 1, 3 or 5 nodes vote and any others are non-voting replicas. Before
# you change the number, read the steps that "helm get notes RELEASE" prints.
replicas: 3
# Number of nodes that form the deployment on its first start. Do not change it when you change
# replicas: a node that has lost its disk uses it to find the others.
initialNodes: 3

# false: plain mode. Any Redis client works, every node accepts every command, and the primary
# executes the writes.
# true: cluster mode, for more data or writes than one machine can handle. Clients must support
# Redis Cluster and run inside Kubernetes.
cluster: false

image:
  # This image is not published. Build it and push it to your registry: see docs/containers.md.
  repository: ghcr.io/quorate/quorate
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

auth:
  # Name of a Secret with the keys "password" (for clients) and "nodes" (the secret with which nodes
  # authenticate each other). metrics.serviceMonitor also needs the key "username", set to "default".
  # If empty, the Secret has the same name as the StatefulSet. You must create it, unless you set
  # password and nodes below, in which case the chart does.
  # Editing the Secret is not enough to change the password: see docs/containers.md.
  existingSecret: ""
  password: ""
  nodes: ""

tls:
  enabled: false
  # Name of a Secret with tls.crt, tls.key and ca.crt, such as one that cert-manager creates. The
  # certificate is used for clients and between nodes, so it must cover the name of the Service and
  # *.RELEASE-nodes.NAMESPACE.svc.
  existingSecret: ""
  authClients: "no" # "yes" requires a client certificate signed by the CA; "optional" accepts one

# Contents of redis.conf. A change takes effect when you upgrade the release, which restarts the pods
# one at a time. CONFIG SET changes all nodes at once. A cluster-wide value that you have set with
# CONFIG SET takes precedence over this file, even after a restart.
# Without save "", each node also writes dump.rdb, an export for redis-server that is not needed for
# durability.
config: |
  save ""

# The server detects the memory limit and replies -OOM before reaching it, so you do not need
# GOMEMLIMIT. Allow twice the size of the data, and give all nodes the same limit. To evict keys
# instead, set maxmemory in config to about half of the limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

storage:
  size: 10Gi # allow up to eight times the size of the data
  # Choose a storage class with fast fsync, because every write waits for it. If empty, the
  # Kubernetes cluster's default class is used.
  className: ""
  accessModes: [ReadWriteOnce]

# The volume at /tmp (TMPDIR). A point-in-time restore, and a backup that is encrypted or in one file,
# need space for the data there. The default is an emptyDir on the machine's disk.
tmpVolume: {}

# Additions to the container and the pod, in the syntax of Kubernetes, for example the credentials of
# a log archive: extraEnvFrom: [{secretRef: {name: archive-keys}}]
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
# An existing service account, for example one with an IAM role on EKS. If empty, the namespace's
# default account is used.
serviceAccountName: ""

service:
  type: ClusterIP
  annotations: {}

metrics:
  # Creates a ServiceMonitor for the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}

# whenUnsatisfiable for spreading pods across machines. Set DoNotSchedule to enforce an even spread:
# if a machine with two of three nodes fails, the majority is lost.
spread: ScheduleAnyway
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Time for a stopping node to finish its writes and hand over its primary roles. Allow more if it
# writes dump.rdb.
terminationGracePeriodSeconds: 120

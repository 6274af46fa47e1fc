# Runs three nodes as one plain server. This file is generated from the Helm chart with its default
# values, which packaging/helm/quorate/values.yaml explains. The image is not published: see
# docs/containers.md. Create the passwords for clients and nodes, then apply this file:
#
#   kubectl create secret generic quorate --from-literal=password="$(openssl rand -hex 24)" --from-literal=nodes="$(openssl rand -hex 24)"
#   kubectl apply -f quorate.yaml
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
data:
  redis.conf: "save \"\"\n"
---
# Allows only one pod to be evicted at a time, for example when machines are drained.
# unhealthyPodEvictionPolicy keeps its default: AlwaysAllow would evict pods that are only waiting
# for a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/instance: "quorate"
---
# The Service that clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# A headless Service that gives the pods stable names, so that they can find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-nodes
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: nodes, port: 16379, targetPort: nodes}
    - {name: metrics, port: 26379, targetPort: metrics}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: "quorate"
spec:
  serviceName: quorate-nodes
  replicas: 3
  podManagementPolicy: Parallel # the deployment starts only when its initial nodes can reach each other
  minReadySeconds: 10 # lets clients reconnect; the startup probe is what waits for the node to catch up
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/instance: "quorate"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
        app.kubernetes.io/instance: "quorate"
      annotations:
        quorate/config: "d430bc5efb631a2f0b1d4d2a856da540fd651e0b0b4a391cbe13715711f8ab6c" # restarts the pods when the configuration changes
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
              app.kubernetes.io/instance: "quorate"
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
              app.kubernetes.io/instance: "quorate"
      containers:
        - name: quorate
          image: "ghcr.io/quorate/quorate:0.9.0"
          imagePullPolicy: IfNotPresent
          args:
            - redis-server
            - /etc/quorate/redis.conf
            - --quorate-initial-nodes
            - quorate-0.quorate-nodes.$(POD_NAMESPACE).svc:6379
            - quorate-1.quorate-nodes.$(POD_NAMESPACE).svc:6379
            - quorate-2.quorate-nodes.$(POD_NAMESPACE).svc:6379
            - --cluster-announce-hostname
            - $(POD_NAME).quorate-nodes.$(POD_NAMESPACE).svc
            - --cluster-enabled
            - "no"
            - --requirepass
            - $(REDISCLI_AUTH)
            - --masterauth
            - $(NODES_SECRET)
            - --quorate-peer-port
            - "16379"
            - --quorate-metrics-port
            - "26379"
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: "quorate", key: password}
            - name: NODES_SECRET
              valueFrom:
                secretKeyRef: {name: "quorate", key: nodes}
            - {name: TMPDIR, value: /tmp}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: nodes, containerPort: 16379}
            - {name: metrics, containerPort: 26379}
          # The Service keeps sending clients to a pod for a moment after it is told to stop, so delay the shutdown.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          # A rolling update waits until this node has caught up and built its indexes, however
          # long that takes. This probe never kills a container.
          startupProbe:
            httpGet: {path: /ready, port: metrics, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2000000000
          # A node without a majority still counts as alive. It is restarted only if it accepts no connection for two minutes.
          livenessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          # A pod stays in the Service while it can serve or forward commands for any shard.
          # /ready would remove all pods at once, for example while they build a new index.
          readinessProbe:
            httpGet: {path: /health, port: metrics, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/quorate/redis.conf, subPath: redis.conf, readOnly: true}
      volumes:
        - name: tmp # the root file system is read-only, and backups and restores need temporary files
          emptyDir: {}
        - name: config
          configMap: {name: quorate}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: "10Gi"

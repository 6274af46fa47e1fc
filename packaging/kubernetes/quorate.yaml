# Three nodes as one plain server. It is the Helm chart with its defaults, where everything is explained (packaging/helm/quorate/values.yaml).
# First the passwords, of clients and of the nodes:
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
# Machines are emptied one after the other.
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
# For clients.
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
# The stable names of the pods, which find each other by them before they are ready.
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
  podManagementPolicy: Parallel # the store begins when its first nodes see each other
  minReadySeconds: 10 # a restarted node catches up with the last writes before the next one is stopped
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
        quorate/config: "d430bc5efb631a2f0b1d4d2a856da540fd651e0b0b4a391cbe13715711f8ab6c" # pods are restarted when it changes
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
          image: "ghcr.io/quorate/quorate:0.7.0"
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
          # The service learns a moment later than the server that a pod is to stop: until then it sends clients there.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          # The next pod is restarted when this one has its data again, however long that takes: the probe never ends a container.
          startupProbe:
            httpGet: {path: /ready, port: metrics, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2000000000
          # A node that misses a majority is alive: only one that takes no connection for two minutes is restarted.
          livenessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          # It can serve or redirect every slot.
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

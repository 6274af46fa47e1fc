{{- $name := include "quorate.name" . -}}
{{- if lt (int .Values.replicas) (int .Values.initialNodes) }}{{ fail "replicas is less than initialNodes: the deployment cannot start without all its initial nodes, so set replicas to at least initialNodes" }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.selector" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # the deployment starts only when its initial nodes can reach each other
  minReadySeconds: 10 # lets clients reconnect; the startup probe is what waits for the node to catch up
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        quorate/config: {{ sha256sum .Values.config | quote }} # restarts the pods when the configuration changes
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ toJson . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "quorate.user" . | nindent 6 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key := list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ if eq $key "kubernetes.io/hostname" }}{{ $.Values.spread }}{{ else }}ScheduleAnyway{{ end }}
          labelSelector:
            matchLabels: {{- include "quorate.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: quorate
          image: {{ include "quorate.image" . | toJson }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - redis-server
            - /etc/quorate/redis.conf
            - --quorate-initial-nodes
            {{- range $i := until (int .Values.initialNodes) }}
            - {{ $name }}-{{ $i }}.{{ $name }}-nodes.$(POD_NAMESPACE).svc:6379
            {{- end }}
            - --cluster-announce-hostname
            - $(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc
            - --cluster-enabled
            - {{ ternary "yes" "no" .Values.cluster | quote }}
            - --requirepass
            - $(REDISCLI_AUTH)
            - --masterauth
            - $(NODES_SECRET)
            - --quorate-peer-port
            - "16379"
            - --quorate-metrics-port
            - "26379"
            {{- if .Values.tls.enabled }}
            - --port
            - "0"
            - --tls-port
            - "6379"
            - --tls-cluster
            - "yes"
            - --tls-auth-clients
            - {{ .Values.tls.authClients | quote }}
            - --tls-cert-file
            - /etc/quorate/tls/tls.crt
            - --tls-key-file
            - /etc/quorate/tls/tls.key
            - --tls-ca-cert-file
            - /etc/quorate/tls/ca.crt
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- include "quorate.password" . | nindent 12 }}
            - name: NODES_SECRET
              valueFrom:
                secretKeyRef: {name: {{ include "quorate.secret" . | toJson }}, key: nodes}
            - {name: TMPDIR, value: /tmp}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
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
            {{- include "quorate.probe" (dict "path" "/ready" "tls" .Values.tls) | nindent 12 }}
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
            {{- include "quorate.probe" (dict "path" "/health" "tls" .Values.tls) | nindent 12 }}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- include "quorate.restricted" . | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/quorate/redis.conf, subPath: redis.conf, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: tmp # the root file system is read-only, and backups and restores need temporary files
          {{- .Values.tmpVolume | default (dict "emptyDir" dict) | toYaml | nindent 10 }}
        - name: config
          configMap: {name: {{ $name }}}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ required "tls.existingSecret is missing" .Values.tls.existingSecret | toJson }}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: {{- toYaml .Values.storage.accessModes | nindent 10 }}
        {{- with .Values.storage.className }}
        storageClassName: {{ toJson . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | toJson }}

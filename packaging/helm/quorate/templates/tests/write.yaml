# "helm test" writes a key through the Service, which succeeds only if a majority of nodes stores it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.name" . }}-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "quorate.user" . | nindent 2 }}
  containers:
    - name: write
      image: {{ include "quorate.image" . | toJson }}
      args:
        {{- include "quorate.cli" . | nindent 8 }}
        - -h
        - {{ include "quorate.name" . }}
        - set
        - quorate-helm-test
        - "1"
        - EX
        - "60"
      env: {{- include "quorate.password" . | nindent 8 }}
      {{- include "quorate.restricted" . | nindent 6 }}
      {{- if .Values.tls.enabled }}
      volumeMounts:
        - {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
      {{- end }}
  {{- if .Values.tls.enabled }}
  volumes:
    - name: tls
      secret: {secretName: {{ .Values.tls.existingSecret | toJson }}}
  {{- end }}

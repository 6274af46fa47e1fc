{{- if .Values.metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.name" . }}
  labels:
    {{- include "quorate.selector" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  jobLabel: app.kubernetes.io/name # gives job="quorate", which the alerts in packaging/quorate.rules.yml select
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: metrics
      interval: {{ .Values.metrics.serviceMonitor.interval }}
      basicAuth:
        username: {name: {{ include "quorate.secret" . | toJson }}, key: username}
        password: {name: {{ include "quorate.secret" . | toJson }}, key: password}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        ca:
          secret: {name: {{ .Values.tls.existingSecret | toJson }}, key: ca.crt}
        serverName: {{ printf "%s.%s.svc" (include "quorate.name" .) .Release.Namespace }}
      {{- end }}
{{- end }}

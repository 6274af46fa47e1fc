{{- define "quorate.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}{{ else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | toJson }}
{{- end }}

{{- define "quorate.secret" -}}
{{ .Values.auth.existingSecret | default (include "quorate.name" .) }}
{{- end }}

{{- define "quorate.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}

{{- /* The environment of redis-cli. */}}
{{- define "quorate.password" -}}
- name: REDISCLI_AUTH
  valueFrom:
    secretKeyRef: {name: {{ include "quorate.secret" . | toJson }}, key: password}
{{- end }}

{{- define "quorate.restricted" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "quorate.user" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- /* A command of redis-cli that fails after an error reply, and follows to the node of a cluster that has the key. */}}
{{- define "quorate.cli" -}}
- redis-cli
- -e
- -c
{{- if .Values.tls.enabled }}
- --tls
- --cacert
- /etc/quorate/tls/ca.crt
{{- if eq .Values.tls.authClients "yes" }}
- --cert
- /etc/quorate/tls/tls.crt
- --key
- /etc/quorate/tls/tls.key
{{- end }}
{{- end }}
{{- end }}

{{- /*
The action of a probe that requests .path. The kubelet has no client certificate, so if .tls
requires one, the request comes from inside the container, where the node accepts plain HTTP.
*/}}
{{- define "quorate.probe" -}}
{{- if and .tls.enabled (eq .tls.authClients "yes") -}}
exec: {command: [wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:26379{{ .path }}"]}
{{- else -}}
httpGet: {path: {{ .path }}, port: metrics, scheme: {{ ternary "HTTPS" "HTTP" .tls.enabled }}}
{{- end }}
{{- end }}

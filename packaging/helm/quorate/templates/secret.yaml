{{- if or .Values.auth.password .Values.auth.nodes }}
{{- if .Values.auth.existingSecret }}{{ fail "auth.existingSecret cannot be combined with auth.password or auth.nodes: set either the Secret or the two values" }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.selector" . | nindent 4 }}
stringData:
  username: default
  password: {{ required "auth.password is missing" .Values.auth.password | toJson }}
  nodes: {{ required "auth.nodes is missing: set it to a secret for the nodes that differs from auth.password" .Values.auth.nodes | toJson }}
{{- end }}

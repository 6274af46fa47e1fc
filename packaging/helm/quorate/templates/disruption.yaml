# Allows only one pod to be evicted at a time, for example when machines are drained.
# unhealthyPodEvictionPolicy keeps its default: AlwaysAllow would evict pods that are only waiting
# for a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}

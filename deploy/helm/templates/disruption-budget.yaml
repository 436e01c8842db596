{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "raftoral.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "raftoral.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "raftoral.selector" . | nindent 6 }}
{{- end }}

{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "raftoral.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "raftoral.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alert rules expect the job "raftoral".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "raftoral.selector" . | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ quote .Values.serviceMonitor.interval }}
      # The label "namespace" of a metric is that of the workflows, not that of the pod.
      honorLabels: true
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}

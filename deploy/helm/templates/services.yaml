apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftoral.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "raftoral.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "raftoral.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: {{ .Values.service.port }}, targetPort: clients}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftoral.name" . }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "raftoral.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "raftoral.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: 5001, targetPort: nodes}
    - {name: admin, port: 9090, targetPort: admin}

# Where clients begin. They then connect to the pods, by their names.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringlog.name" . }}
  labels: {{- include "ringlog.labels" . | nindent 4 }}
spec:
  selector: {{- include "ringlog.selector" . | nindent 4 }}
  ports:
    - { name: ringlog, port: 7171 }
    {{- if .Values.kafka }}
    - { name: kafka, port: 9092 }
    {{- end }}
---
# Gives each pod its name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringlog.name" . }}-nodes
  labels: {{- include "ringlog.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A broker is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  selector: {{- include "ringlog.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 7172 }
    - { name: admin, port: 9644 }

{{- if not (or .Values.insecure (and .Values.secrets.adminPassword .Values.secrets.peerTls)) }}
  {{- fail "set secrets.adminPassword and secrets.peerTls, or insecure=true if all pods are trusted" }}
{{- end }}
{{- if lt (int .Values.replicas) (int .Values.founders) }}
  {{- fail "replicas must be at least founders; for a single broker, set both to 1" }}
{{- end -}}
# Each pod has a file of its own, because the image has no shell that could compute the number of a node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ringlog.name" . }}
  labels: {{- include "ringlog.labels" . | nindent 4 }}
data:
  {{- range until (int .Values.replicas) }}
  {{ include "ringlog.name" $ }}-{{ . }}.toml: | {{- include "ringlog.settings" (list $ .) | trim | nindent 4 }}
  {{- end }}

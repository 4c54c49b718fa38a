{{- $outside := .Values.outside | default dict }}
{{- if $outside.type }}
{{- if not (has (len $outside.hosts) (list 1 (int .Values.replicas))) }}
{{- fail "outside.hosts needs one host for all brokers, or one for each" }}
{{- end }}
{{- if and (eq $outside.type "LoadBalancer") (ne (len $outside.hosts) (int .Values.replicas)) }}
{{- fail "with LoadBalancer, outside.hosts needs a host for each broker" }}
{{- end }}
{{- $distance := sub $outside.ports.kafka $outside.ports.ringlog }}
{{- if lt (max $distance (sub 0 $distance)) (int64 .Values.replicas) }}
{{- fail "outside.ports overlap: each broker takes one further port of each protocol" }}
{{- end }}
{{- range $ordinal := until (int .Values.replicas) }}
---
# A client must reach the broker that leads its partition, so each pod has a service of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringlog.name" $ }}-{{ $ordinal }}-outside
  labels: {{- include "ringlog.labels" $ | nindent 4 }}
  {{- with $outside.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $outside.type }}
  {{- with $outside.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  # A pod that waits in its preStop hook still leads partitions.
  publishNotReadyAddresses: true
  selector:
    {{- include "ringlog.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "ringlog.name" $ }}-{{ $ordinal }}
  ports:
    {{- range $protocol, $target := include "ringlog.outsidePorts" $ | fromYaml }}
    {{- $port := add (get $outside.ports $protocol) $ordinal }}
    - name: {{ $protocol }}
      port: {{ $port }}
      targetPort: {{ $target }}
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}

{{/* Kubernetes adds 11 characters to the name of a StatefulSet, in a label of at most 63. */}}
{{- define "ringlog.name" -}}
{{- ternary .Release.Name (printf "%s-ringlog" .Release.Name) (contains "ringlog" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The name of a pod in DNS is its own name, a dot, and this. */}}
{{- define "ringlog.domain" -}}
{{ include "ringlog.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ringlog.selector" -}}
app.kubernetes.io/name: ringlog
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringlog.labels" -}}
{{ include "ringlog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The ports of a pod for clients outside of Kubernetes, by their protocol. */}}
{{- define "ringlog.outsidePorts" -}}
ringlog: 17171
{{- if .Values.kafka }}
kafka: 19092
{{- end }}
{{- end }}

{{/* The configuration file of one pod. Takes a list: the root, and the pod's ordinal. */}}
{{- define "ringlog.settings" -}}
{{- $root := first . }}
{{- $ordinal := last . }}
{{- $values := $root.Values }}
{{- $name := include "ringlog.name" $root }}
{{- $domain := include "ringlog.domain" $root }}
{{- $host := printf "%s-%d.%s" $name $ordinal $domain }}
{{- $founders := list }}
{{- range until (int $values.founders) }}
  {{- $founders = append $founders (printf "%s-%d.%s:7172" $name . $domain) }}
{{- end }}

{{- $file := dict "data" "/data/ringlog-data" "node" (add1 $ordinal) "io" $values.io }}
{{- $file = merge $file (dict "listen" "0.0.0.0:7171" "advertise" (printf "%s:7171" $host)) }}
{{- $file = set $file "admin-listen" "0.0.0.0:9644" }}
{{- if lt $ordinal (int $values.founders) }}
  {{- $file = merge $file (dict "cluster" $founders "peer-listen" "0.0.0.0:7172") }}
{{- else }}
  {{- $file = merge $file (dict "join" $founders "peer-listen" (printf "%s:7172" $host)) }}
{{- end }}
{{- if $values.kafka }}
  {{- $file = merge $file (dict "kafka-listen" "0.0.0.0:9092" "kafka-advertise" (printf "%s:9092" $host)) }}
{{- else }}
  {{- $file = set $file "kafka-listen" "none" }}
{{- end }}
{{- if $values.insecure }}
  {{- $file = set $file "insecure" true }}
{{- end }}
{{- if $values.secrets.adminPassword }}
  {{- $file = set $file "admin-password-file" "/secrets/admin-password/password" }}
{{- end }}
{{- if $values.secrets.peerTls }}
  {{- $file = merge $file (dict "peer-cert" "/secrets/peer-tls/tls.crt" "peer-key" "/secrets/peer-tls/tls.key") }}
  {{- $file = set $file "peer-ca" "/secrets/peer-tls/ca.crt" }}
{{- end }}
{{- if $values.secrets.tls }}
  {{- $file = merge $file (dict "tls-cert" "/secrets/tls/tls.crt" "tls-key" "/secrets/tls/tls.key") }}
{{- end }}
{{- if $values.secrets.oauthCa }}
{{- $file = set $file "oauth-ca" "/secrets/oauth-ca/ca.crt" }}
{{- end }}

{{- $settings := deepCopy ($values.settings | default dict) }}
{{- $outside := $values.outside | default dict }}
{{- if and $outside.type $outside.hosts }}
{{- $far := index $outside.hosts (mod $ordinal (len $outside.hosts)) }}
{{- if and (contains ":" $far) (not (hasPrefix "[" $far)) }}
{{- $far = printf "[%s]" $far }}
{{- end }}
{{- $listeners := get $settings "listener" | default list }}
{{- $listeners = ternary (list $listeners) $listeners (kindIs "string" $listeners) }}
{{- range $protocol, $port := include "ringlog.outsidePorts" $root | fromYaml }}
{{- $keys := dict "name" "outside" "protocol" $protocol "listen" (printf "0.0.0.0:%d" (int $port)) }}
{{- $keys = set $keys "advertise" (printf "%s:%d" $far (add (get $outside.ports $protocol) $ordinal)) }}
{{- if $values.secrets.outsideTls }}
{{- $keys = merge $keys (dict "tls-cert" "/secrets/outside-tls/tls.crt" "tls-key" "/secrets/outside-tls/tls.key") }}
{{- end }}
{{- $pairs := list }}
{{- range $key, $value := mergeOverwrite $keys $outside.settings }}
{{- $pairs = append $pairs (printf "%s=%s" $key (join "," $value)) }}
{{- end }}
{{- $listeners = append $listeners (join "," $pairs) }}
{{- end }}
{{- $settings = set $settings "listener" $listeners }}
{{- end }}

{{- /* These values are the same in JSON and TOML. toToml would write the number 4 as 4.0. */}}
{{- range $key, $value := mergeOverwrite $file $settings }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

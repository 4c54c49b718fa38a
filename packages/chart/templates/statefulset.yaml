apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "ringlog.name" . }}
  labels: {{- include "ringlog.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "ringlog.name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # The founders wait for each other. An update still replaces one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "ringlog.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ringlog.labels" . | nindent 8 }}
      annotations:
        # Other settings restart the pods. Another number of pods does not.
        checksum/settings: {{ print (include "ringlog.settings" (list . 0)) (join "," (.Values.outside).hosts) | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # They would be variables such as RINGLOG_PORT, among those that the broker reads.
      enableServiceLinks: false
      # After the wait, a broker needs time to write its journals into segments.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds .Values.majorityWaitSeconds 300 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start of a pod changes the mode of every segment.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          {{- if eq .Values.io "uring" }}
          type: Localhost
          localhostProfile: {{ .Values.seccompProfile | quote }}
          {{- else }}
          type: RuntimeDefault
          {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        - name: ringlog
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /etc/ringlog/$(POD_NAME).toml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if .Values.secrets.remoteCa }}
            - { name: AWS_CA_BUNDLE, value: /secrets/remote-ca/ca.crt }
            {{- end }}
            {{- if .Values.racks }}
            - name: RINGLOG_SERVE_RACK
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: RINGLOG_SERVE_MACHINE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            {{- end }}
          ports:
            - { name: ringlog, containerPort: 7171 }
            - { name: peers, containerPort: 7172 }
            - { name: admin, containerPort: 9644 }
            {{- if .Values.kafka }}
            - { name: kafka, containerPort: 9092 }
            {{- end }}
          # This succeeds during a recovery too, so there is no startup probe.
          livenessProbe:
            httpGet: { path: /health/live, port: admin }
            timeoutSeconds: 5
            failureThreshold: 6
            # A broker that hangs neither gets ready for the hook below, nor stops.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /health/ready, port: admin }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # In an update, the pod before this one can be ready and still lack records. SIGTERM then hands the
            # partitions over. An update also goes on while an earlier pod is down, and asks no disruption budget. After
            # `helm uninstall` the service is gone, and the majority does not matter.
            preStop:
              exec:
                command:
                  - ringlog
                  - health
                  - cluster
                  - --wait={{ int .Values.stopWaitSeconds }}s
                  - --keep-majority={{ int .Values.majorityWaitSeconds }}s
                  - --while-resolves={{ include "ringlog.domain" . }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /etc/ringlog, readOnly: true }
            {{- range $use, $secret := .Values.secrets }}
            {{- if $secret }}
            - { name: {{ kebabcase $use }}, mountPath: /secrets/{{ kebabcase $use }}, readOnly: true }
            {{- end }}
            {{- end }}
      volumes:
        - name: settings
          configMap: { name: {{ include "ringlog.name" . }} }
        {{- range $use, $secret := .Values.secrets }}
        {{- if $secret }}
        - name: {{ kebabcase $use }}
          # 0440: the broker reads them through fsGroup.
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 }
        {{- end }}
        {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "ringlog.selector" . | nindent 20 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}

{{- $config := include "rumeur.config" . }}
{{- $selector := include "rumeur.selector" . | fromYaml }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "rumeur.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "rumeur.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "rumeur.name" . }}-peers
  # A peer needs the others to become ready, so all pods start at once. Updates still replace one at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector .Values.podLabels | toYaml | nindent 8 }}
      # A peer reads its config only at startup, so a change must replace the pods.
      annotations: {{- merge (dict "checksum/config" (sha256sum $config)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # A peer never calls the Kubernetes API. A cloud role uses a separate, projected token.
      automountServiceAccountToken: false
      # Otherwise a Service named rumeur sets variables such as RUMEUR_PORT=tcp://10.0.0.1:3001.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: rumeur
          image: "{{ required "image.repository is required: build deploy/Dockerfile and push it to your registry" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [start]
          # Every command finds rumeur.json here, including those of `kubectl exec`.
          workingDir: /etc/rumeur
          env:
            - name: RUMEUR_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: RUMEUR_ADVERTISE
              value: $(RUMEUR_NAME).{{ include "rumeur.peersDomain" . }}:3001
            # The image sets this variable, which would override the config file.
            - name: RUMEUR_HOST
              value: {{ (fromJson $config).host | quote }}
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ include "rumeur.heapMebibytes" . }}
            {{- if .Values.backup.to }}
            - name: RUMEUR_BACKUP_TO
              value: {{ .Values.backup.to | quote }}
            - name: RUMEUR_BACKUP_EVERY_MS
              value: {{ .Values.backup.everyMs | int64 | quote }}
            - name: RUMEUR_BACKUP_KEEP
              value: {{ .Values.backup.keep | int64 | quote }}
            {{- end }}
            {{- with .Values.restoreFrom }}
            - name: RUMEUR_RESTORE_FROM
              value: {{ quote . }}
            {{- end }}
            {{- with .Values.generation }}
            - name: RUMEUR_GENERATION
              value: {{ quote . }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.s3Secret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: rumeur, containerPort: 3001 }
          # A secure peer answers these two paths over plain HTTP and without a token.
          startupProbe:
            httpGet: { path: /livez, port: rumeur }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: {{ div .Values.startupTimeoutSeconds 2 }}
          livenessProbe:
            httpGet: { path: /livez, port: rumeur }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: rumeur }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            # The Service sends new connections to a terminating pod until every node has updated its rules.
            preStop: { sleep: { seconds: 5 } }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/rumeur, readOnly: true }
            # `rumeur import` and `rumeur restore` keep temporary files here.
            - { name: tmp, mountPath: /tmp }
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: { name: {{ include "rumeur.name" . }} }
              - secret:
                  name: {{ include "rumeur.secretName" . | quote }}
                  items: [{ key: secret, path: secret }]
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- toYaml $selector | nindent 20 }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- merge (deepCopy .) (dict "labelSelector" (dict "matchLabels" $selector)) | toYaml | nindent 10 }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }

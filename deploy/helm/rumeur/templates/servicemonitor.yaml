{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "rumeur.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "rumeur.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  # The alerts in docs/monitoring expect the job name "rumeur".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "rumeur.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: rumeur
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if include "rumeur.isSecure" . }}
      scheme: https
      tlsConfig: {{- .Values.serviceMonitor.tlsConfig | default (dict "insecureSkipVerify" true) | toYaml | nindent 8 }}
      authorization:
        credentials:
          name: {{ required "serviceMonitor.tokenSecret is required: name a Secret whose key `token` holds a token with the grant `read @cluster:*`" .Values.serviceMonitor.tokenSecret | quote }}
          key: token
      {{- end }}
{{- end }}

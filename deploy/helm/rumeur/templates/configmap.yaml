apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rumeur.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "rumeur.labels" . | nindent 4 }}
data:
  rumeur.json: |
    {{- include "rumeur.config" . | nindent 4 }}

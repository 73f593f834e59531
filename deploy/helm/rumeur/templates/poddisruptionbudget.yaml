{{- /*
Any pod may be a voter, so the smallest group that needs a majority sets the budget. A group of one or two
has no member to spare. It still gets a budget of one, because zero would block every node drain.
*/}}
{{- $smallest := .Values.replicaCount }}
{{- range (include "rumeur.config" . | fromJson).buckets }}
{{- $smallest = min $smallest (.voters | default $smallest) }}
{{- end }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rumeur.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "rumeur.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ max 1 (div (sub $smallest 1) 2) }}
  selector:
    matchLabels: {{- include "rumeur.selector" . | nindent 6 }}

# Clients connect to this Service, which lists only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rumeur.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "rumeur.labels" . | nindent 4 }}
spec:
  selector: {{- include "rumeur.selector" . | nindent 4 }}
  ports:
    - { name: rumeur, port: 3001, targetPort: rumeur }
---
# Peers find each other through this Service. It lists unready pods, because a peer needs the others to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rumeur.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "rumeur.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rumeur.selector" . | nindent 4 }}
  ports:
    - { name: rumeur, port: 3001, targetPort: rumeur }

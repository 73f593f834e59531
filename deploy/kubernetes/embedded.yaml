# An autoscaled Node.js application that embeds a temporary peer. docs/guides/kubernetes.md has its code.
# It joins the Helm release `rumeur` in the same namespace. Replace the image with your own.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The application must close the peer on SIGTERM, and the peer needs time to hand over its writes.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: web
          image: registry.example.com/web
          env:
            # 60% of the memory limit. The application and the peer share this heap.
            - { name: NODE_OPTIONS, value: --max-old-space-size=614 }
          # The application listens once the peer has fetched the data.
          readinessProbe:
            httpGet: { path: /, port: 8080 }
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: rumeur-data, mountPath: /data }
            - { name: rumeur-config, mountPath: /etc/rumeur, readOnly: true }
      volumes:
        - { name: rumeur-data, emptyDir: {} }
        # The chart's config and cluster secret.
        - name: rumeur-config
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: { name: rumeur }
              - secret: { name: rumeur }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: web
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web }
  minReplicas: 2
  maxReplicas: 20
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: 70 }

# An application with a temporary peer in each pod. docs/guides/kubernetes.md explains it.
# It joins the Helm release `rumeur` in the same namespace. Replace the two images with your own.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 2
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The application stops first. The peer needs the remaining time to hand over its writes.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: rumeur
          image: registry.example.com/rumeur:0.2.0
          # A native sidecar: it starts before the application, and stops after it.
          restartPolicy: Always
          args: [start]
          workingDir: /etc/rumeur
          env:
            - { name: RUMEUR_TEMPORARY, value: 'true' }
            - name: RUMEUR_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # 60% of the memory limit.
            - { name: NODE_OPTIONS, value: --max-old-space-size=614 }
          # The application starts once the peer has fetched the data.
          startupProbe:
            httpGet: { path: /readyz, port: 3001 }
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
          livenessProbe:
            httpGet: { path: /livez, port: 3001 }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: rumeur-data, mountPath: /data }
            - { name: rumeur-config, mountPath: /etc/rumeur, readOnly: true }
      containers:
        - name: shop
          image: registry.example.com/shop
          env:
            - name: RUMEUR_TOKEN
              valueFrom: { secretKeyRef: { name: shop-rumeur, key: token } }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
      volumes:
        - { name: rumeur-data, emptyDir: {} }
        # The chart's config and cluster secret.
        - name: rumeur-config
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: { name: rumeur }
              - secret: { name: rumeur }

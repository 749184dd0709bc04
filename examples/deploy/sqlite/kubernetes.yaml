# Three servers, each with a volume, for Kubernetes 1.30 or later. Set the image, and run:
#
#   kubectl create secret generic shop \
#     --from-literal=CLUSTER_SECRET="$(openssl rand -hex 32)"
#   kubectl apply -f kubernetes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  # Its pods are app-0, app-1 and app-2: the voters.
  name: app
spec:
  replicas: 3
  serviceName: shop-members
  # At the first start, no server is ready until all three run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      automountServiceAccountToken: false
      # Longer than the preStop hook and the timeout of exitOnSignal together.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: shop }
      containers:
        - name: shop
          image: registry.example.com/shop:1
          envFrom:
            - secretRef: { name: shop }
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: JOIN, value: "tcp://shop-members:7946" }
            - { name: DATA_FILE, value: /data/shop.db }
          volumeMounts:
            - { name: data, mountPath: /data }
          ports:
            - { name: http, containerPort: 8000 }
            - { name: cluster, containerPort: 7946 }
            - { name: probes, containerPort: 9090 }
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          # /health also passes while the node waits for the other voters.
          startupProbe:
            httpGet: { path: /health, port: probes }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /health, port: probes }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: probes }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # Requests keep arriving until the Service has dropped the pod.
            preStop:
              sleep: { seconds: 5 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# The servers find each other by this name, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: shop-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: cluster, port: 7946 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# Maintenance of the machines stops one voter at a time, so a majority stays.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }

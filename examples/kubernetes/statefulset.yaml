# The counter with a volume for each pod. Its state outlives all pods.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counter
spec:
  replicas: 3
  serviceName: counter-peers
  # No pod becomes ready alone, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: counter }
  template:
    metadata:
      labels: { app: counter }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
        fsGroup: 1000
        # Otherwise every mount makes the peer's keys readable by the group.
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: counter }
      containers:
        - name: counter
          image: counter:1
          env:
            - name: SKEIN_TOKEN
              valueFrom:
                secretKeyRef: { name: counter, key: token }
            - { name: SKEIN_PEERS, value: "counter-peers:7470" }
            - { name: SKEIN_DIR, value: /data/skein }
          volumeMounts:
            - { name: data, mountPath: /data }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: monitoring, containerPort: 9323 }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 50m, memory: 128Mi }
          readinessProbe:
            httpGet: { path: /readyz, port: monitoring }
            periodSeconds: 1
            # Longer than an election, which makes every pod unready at once.
            failureThreshold: 10
          livenessProbe:
            httpGet: { path: /livez, port: monitoring }
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # The Service stops sending requests before the server gets SIGTERM.
            preStop:
              sleep: { seconds: 5 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
---
# The peers find each other by this name. They must do so before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: counter-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: counter }
  ports:
    - { name: skein, port: 7470 }
---
apiVersion: v1
kind: Service
metadata:
  name: counter
spec:
  selector: { app: counter }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: counter
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: counter }

# A worker that runs its tasks as pods. The claim keeps its identity, so that a new pod comes back as the same node.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: skein
spec:
  replicas: 1
  selector:
    matchLabels: { app: skein }
  template:
    metadata:
      labels: { app: skein }
    spec:
      serviceAccountName: skein
      enableServiceLinks: false
      # Covers the longest drain time and stop grace period of the tasks.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
        fsGroup: 1000
        # Otherwise every mount makes the peer's keys readable by the group.
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: skein
          image: registry.example.com/skein:0.11.0
          command: [skein, up, --kubernetes, --cpus=16, --memory=32G]
          # The peer only dials out, so the other nodes need no way into Kubernetes.
          args: [--dir=/data/skein, --listen=none, --http-port=0, --https-port=0, "--http=:9100"]
          env:
            - name: SKEIN_JOIN
              valueFrom:
                secretKeyRef: { name: skein, key: join }
          readinessProbe:
            httpGet: { path: /readyz, port: 9100 }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 100m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 5Gi }

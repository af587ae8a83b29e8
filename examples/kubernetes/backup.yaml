# Makes a backup every 6 hours and copies the log once a second, to a volume of its own. See "Back up" in
# docs/operations/kubernetes.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raftally-backups
  labels: { app: raftally-backup }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # See "Disk space for backups" in docs/operations/backups.md.
    requests: { storage: 100Gi }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: raftally-backup
  labels: { app: raftally-backup }
spec:
  # Only one schedule may use the directory, so the old pod must end before a new one starts.
  replicas: 1
  strategy: { type: Recreate }
  # The Services and the PodDisruptionBudget select the label of the nodes, so this pod must not have it.
  selector:
    matchLabels: { app: raftally-backup }
  template:
    metadata:
      labels: { app: raftally-backup }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: backup
          # Use the same image as in raftally.yaml.
          image: raftally:5.0.0
          args: [backup, /backups, --every, 6h, --keep, "28"]
          env:
            # The schedule polls these nodes in turn. With a certificate, change the URLs to https.
            - name: RAFTALLY_URL
              value: "http://raftally-0.raftally-peers:4000,\
                http://raftally-1.raftally-peers:4000,\
                http://raftally-2.raftally-peers:4000"
            - { name: RAFTALLY_SECRET_FILE, value: /secrets/secret }
          resources:
            # Each self-test runs the state machine, as a node does.
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: backups, mountPath: /backups }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: raftally-backups }
        - name: secrets
          secret: { secretName: raftally, defaultMode: 288 }

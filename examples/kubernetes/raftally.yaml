# Three nodes, which can be scaled up. Read README.md first. secret.yaml has the secret that this file refers to.

# Gives every pod a name for the other nodes: raftally-0.raftally-peers and so on. The names must exist before the pods
# are ready, because no pod is ready until it has met the others.
apiVersion: v1
kind: Service
metadata:
  name: raftally-peers
  labels: { app: raftally }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: raftally }
  ports:
    - { name: peer, port: 4100, targetPort: peer }
    - { name: api, port: 4000, targetPort: api }
---
# The address for clients: http://raftally:4000 and redis://raftally:4300. Any ready node accepts any request.
apiVersion: v1
kind: Service
metadata:
  name: raftally
  labels: { app: raftally }
spec:
  selector: { app: raftally }
  ports:
    - { name: api, port: 4000, targetPort: api }
    - { name: redis, port: 4300, targetPort: redis }
---
# Machines may be drained one pod at a time, because two of three nodes must stay up.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftally
  labels: { app: raftally }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: raftally }
---
# Replacement ids for pods. An id can never be reused in a cluster, so a pod that starts with a new, empty volume needs
# a new id here. See README.md, "Replace a lost volume".
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftally-ids
  labels: { app: raftally }
data: {}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftally
  labels: { app: raftally }
spec:
  serviceName: raftally-peers
  # Additional nodes join by themselves and get a vote once they have caught up. Before you reduce the number, remove
  # the nodes from the cluster. See README.md, "Remove nodes".
  replicas: 3
  # The first three nodes form the cluster together, so all of them must start at once.
  podManagementPolicy: Parallel
  # Restarts one pod after the other, each when the previous one is ready, which means that it has caught up.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels: { app: raftally }
  template:
    metadata:
      labels: { app: raftally }
    spec:
      # The variables that Kubernetes sets for each service would look like options of Raftally.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Must exceed the total time of preStop and RAFTALLY_STOP_TIMEOUT (8s).
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        # The user "node" of the image.
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Prefer different machines, so that one failure does not stop two nodes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: raftally }
      containers:
        - name: raftally
          # Build this image from the Dockerfile in this repository, and push it to your registry.
          image: raftally:0.3.0
          command:
            - /bin/sh
            - -c
            - |
              # The pod's name, or its replacement id.
              id=$(cat "/ids/$POD_NAME" 2>/dev/null || echo "$POD_NAME")
              exec node --max-semi-space-size=32 bin/raftally.js serve --id "$id"
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: RAFTALLY_SECRET
              valueFrom: { secretKeyRef: { name: raftally, key: secret } }
            - { name: RAFTALLY_CLUSTER_ID, value: kubernetes }
            # The nodes that form the cluster. Any other node joins it. This list never changes, even if nodes are added
            # or removed.
            - name: RAFTALLY_MEMBERS
              value: "raftally-0=raftally-0.raftally-peers:4100@http://raftally-0.raftally-peers:4000,\
                raftally-1=raftally-1.raftally-peers:4100@http://raftally-1.raftally-peers:4000,\
                raftally-2=raftally-2.raftally-peers:4100@http://raftally-2.raftally-peers:4000"
            - { name: RAFTALLY_DISCOVER, value: "dns:raftally-peers:4100" }
            - { name: RAFTALLY_JOIN_AS, value: voter }
            - { name: RAFTALLY_ADVERTISE, value: "http://$(POD_NAME).raftally-peers:4000" }
            - { name: RAFTALLY_ADVERTISE_PEER, value: "$(POD_NAME).raftally-peers:4100" }
            - { name: RAFTALLY_LISTEN, value: "0.0.0.0:4000" }
            - { name: RAFTALLY_LISTEN_PEER, value: "0.0.0.0:4100" }
            - { name: RAFTALLY_LISTEN_REDIS, value: "0.0.0.0:4300" }
            # Only for the probes below: no number of clients can delay their answers.
            - { name: RAFTALLY_LISTEN_PROBES, value: "0.0.0.0:4200" }
            - { name: RAFTALLY_DATA, value: /data }
            # Clients outside the cluster cannot follow a redirect to the name of a pod.
            - { name: RAFTALLY_WRITES, value: forward }
            - { name: RAFTALLY_LOG_FORMAT, value: json }
          ports:
            - { name: api, containerPort: 4000 }
            - { name: peer, containerPort: 4100 }
            - { name: probes, containerPort: 4200 }
            - { name: redis, containerPort: 4300 }
          # The node answers as soon as it runs, long before it has caught up.
          startupProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 1
            failureThreshold: 60
          # Checks whether the process answers, not whether it has a majority. Restarting a node would not repair a
          # partition.
          livenessProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            # Two checks in a row must fail, so a single slow answer has no effect.
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command:
                  - /bin/sh
                  - -c
                  - |
                    # A leader hands over first, while requests still arrive. SIGTERM would do the same, but later.
                    leads='fetch("http://127.0.0.1:4000/readyz?leader").then((a) => process.exit(a.ok ? 0 : 1), () => process.exit(1))'
                    if node -e "$leads"; then
                      node bin/raftally.js member transfer --timeout 5s
                    fi
                    # Keep answering until all services have stopped using this pod.
                    sleep 5
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: ids, mountPath: /ids, readOnly: true }
      volumes:
        - name: ids
          configMap: { name: raftally-ids, optional: true }
  # A volume contains acknowledged writes, so keep it when its pod is removed.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: { app: raftally }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }

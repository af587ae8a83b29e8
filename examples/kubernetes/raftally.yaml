# A Raftally cluster of three nodes. See docs/operations/kubernetes.md for instructions. Create the Secret first: see
# secret.yaml. Once the pods are ready, create an API token for each application, backup job and Prometheus server:
#
#     kubectl exec raftally-0 -- node bin/raftally.js token create shop --may read,count,limit
#
# Commands in a node's pod have the operator's token, and the probes need none.

# Gives each pod a stable DNS name, such as raftally-0.raftally-peers. The names must resolve before the pods are ready,
# because a pod becomes ready only after it has connected to the other nodes.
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
# The address for clients: http://raftally:4000 and redis://raftally:4300. Any ready node accepts any request
# that has an API token. For Redis clients, the token is the password.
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
# Allows only one pod to be evicted at a time, because two of the three nodes must stay up.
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
# Maps pod names to replacement node IDs. A node ID can never be reused, so a pod that starts with a new, empty volume
# needs an entry here. See "Replace a lost volume" in docs/operations/kubernetes.md.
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
  # Additional pods join the cluster automatically and become voters once they have caught up. Before you scale down,
  # remove the nodes from the cluster. See "Remove nodes" in docs/operations/kubernetes.md.
  # Change the number here, because applying this file undoes a `kubectl scale`.
  replicas: 3
  # The first three nodes form the cluster together, so all of them must start at once.
  podManagementPolicy: Parallel
  # Replaces the pods from the highest number down, and waits until each new pod is ready. With Parallel, it ignores an
  # unready pod with a lower number, and can then stop a majority. Apply this file only after `kubectl rollout status`
  # has succeeded. See "Restart and upgrade" in docs/operations/kubernetes.md.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels: { app: raftally }
  template:
    metadata:
      labels: { app: raftally }
    spec:
      # Service links would add RAFTALLY_* variables, which the node would mistake for its own settings.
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
      # Prefer different machines and zones, so that one failure does not stop two nodes. Do not use
      # topologySpreadConstraints: they replace the scheduler's defaults, and one for zones turns spreading off on
      # machines without a zone label.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: raftally }
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: raftally }
      containers:
        - name: raftally
          # Build this image from the Dockerfile in this repository, and push it to your registry.
          image: raftally:5.0.0
          command:
            - /bin/sh
            - -c
            - |
              # The node ID is the pod's name, unless the ConfigMap has a replacement ID.
              id=$(cat "/ids/$POD_NAME" 2>/dev/null || echo "$POD_NAME")
              exec node --max-semi-space-size=8 bin/raftally.js serve --id "$id"
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # The node reloads these files, so you can rotate the secret without a restart. The second file exists only
            # during a rotation. See docs/operations/secret.md.
            - { name: RAFTALLY_SECRET_FILE, value: /secrets/secret }
            - { name: RAFTALLY_NEXT_SECRET_FILE, value: /secrets/next-secret }
            - { name: RAFTALLY_CLUSTER_ID, value: kubernetes }
            # The initial members. Any other pod joins the cluster that they form. Do not change this list when you add
            # or remove nodes.
            - name: RAFTALLY_MEMBERS
              value: "raftally-0=raftally-0.raftally-peers:4100@http://raftally-0.raftally-peers:4000,\
                raftally-1=raftally-1.raftally-peers:4100@http://raftally-1.raftally-peers:4000,\
                raftally-2=raftally-2.raftally-peers:4100@http://raftally-2.raftally-peers:4000"
            - { name: RAFTALLY_DISCOVER, value: "dns:raftally-peers:4100" }
            - { name: RAFTALLY_JOIN_AS, value: voter }
            - { name: RAFTALLY_ADVERTISE, value: "http://$(POD_NAME).raftally-peers:4000" }
            # With a certificate (RAFTALLY_TLS_CERT), change the URLs above to https, and uncomment the next line. Commands
            # in the pod, including preStop, need it because the node refuses their token over plain HTTP.
            #- { name: RAFTALLY_URL, value: "$(RAFTALLY_ADVERTISE)" }
            - { name: RAFTALLY_ADVERTISE_PEER, value: "$(POD_NAME).raftally-peers:4100" }
            # Sentinel clients get this address, which also resolves in other namespaces.
            - { name: RAFTALLY_ADVERTISE_REDIS, value: "$(POD_NAME).raftally-peers.$(POD_NAMESPACE):4300" }
            - { name: RAFTALLY_LISTEN, value: "0.0.0.0:4000" }
            - { name: RAFTALLY_LISTEN_PEER, value: "0.0.0.0:4100" }
            - { name: RAFTALLY_LISTEN_REDIS, value: "0.0.0.0:4300" }
            # A separate port for the probes, so that client traffic cannot delay them.
            - { name: RAFTALLY_LISTEN_PROBES, value: "0.0.0.0:4200" }
            - { name: RAFTALLY_DATA, value: /data }
            # Followers forward writes, because clients outside Kubernetes cannot follow a redirect to a pod's DNS name.
            - { name: RAFTALLY_WRITES, value: forward }
            - { name: RAFTALLY_LOG_FORMAT, value: json }
          ports:
            - { name: api, containerPort: 4000 }
            - { name: peer, containerPort: 4100 }
            - { name: probes, containerPort: 4200 }
            - { name: redis, containerPort: 4300 }
          # /livez succeeds as soon as the process is running, even if the node has not caught up yet.
          startupProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 1
            failureThreshold: 60
          # Checks only that the process responds. A node without a majority stays alive, because a restart would not
          # fix a network partition.
          livenessProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            # Two consecutive checks must fail, so that one slow response has no effect.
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
                    # If this node is the leader, transfer leadership now instead of waiting for SIGTERM.
                    leads='fetch("http://127.0.0.1:4000/readyz?leader").then((a) => process.exit(a.ok ? 0 : 1), () => process.exit(1))'
                    if node -e "$leads"; then
                      node bin/raftally.js member transfer --timeout 5s
                    fi
                    # Keep serving until Kubernetes has removed this pod from the Services.
                    sleep 5
          resources:
            # The node fits its caches into the limit.
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: ids, mountPath: /ids, readOnly: true }
            # Do not use subPath here, because Kubernetes never updates files that are mounted with it.
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: ids
          configMap: { name: raftally-ids, optional: true }
        - name: secrets
          # 288 is mode 0440. The node reads the files as a member of fsGroup.
          secret: { secretName: raftally, defaultMode: 288 }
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

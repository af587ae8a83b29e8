# A pod that mounts the volume of raftally-0, for running `recover` or `restore` while the nodes are stopped. See
# "Recover or restore" in docs/operations/kubernetes.md. Afterwards the cluster serves only the operator, until you run:
#
#     kubectl exec raftally-0 -- node bin/raftally.js resume --yes
apiVersion: v1
kind: Pod
metadata:
  name: raftally-repair
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: raftally
      image: raftally:5.0.0
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
        # To restore from the volume of backup.yaml, uncomment this line and the last two.
        #- { name: backups, mountPath: /backups, readOnly: true }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-raftally-0 }
    #- name: backups
    #  persistentVolumeClaim: { claimName: raftally-backups, readOnly: true }

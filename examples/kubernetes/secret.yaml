# The cluster secret, with which the nodes authenticate each other. During a rotation, the key next-secret holds the new
# secret. The placeholder below is deliberately too short, so that no node starts with it. Create the Secret with this
# command instead of editing the file:
#
#     kubectl create secret generic raftally --from-literal=secret="$(openssl rand -hex 24)"
apiVersion: v1
kind: Secret
metadata:
  name: raftally
  labels: { app: raftally }
type: Opaque
stringData:
  secret: CHANGE-ME

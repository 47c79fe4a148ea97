apiVersion: v1
kind: Service
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
spec:
  selector: {app.kubernetes.io/name: etcdscope}
  # Keep each browser on one replica, because each replica has its own history.
  sessionAffinity: ClientIP
  ports:
    - {name: http, port: 2390, targetPort: http}

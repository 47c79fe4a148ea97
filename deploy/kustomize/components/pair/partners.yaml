# For each agent, a fixed address of the other. The kubelet passes it in a variable, so the pair needs no DNS.
apiVersion: v1
kind: Service
metadata:
  name: etcdscope-0-partner
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope-partner}
spec:
  selector: {statefulset.kubernetes.io/pod-name: etcdscope-1}
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 2390, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: etcdscope-1-partner
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope-partner}
spec:
  selector: {statefulset.kubernetes.io/pod-name: etcdscope-0}
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 2390, targetPort: http}

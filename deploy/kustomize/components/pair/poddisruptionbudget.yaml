# Only with two replicas: for a single pod, a budget would block node drains or have no effect.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: etcdscope}

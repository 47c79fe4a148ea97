apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
# The agent's pod requests the token explicitly, so that no other pod mounts it by accident.
automountServiceAccountToken: false

apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "etcdscope.metadata" . | nindent 2 }}
# The agent's pod requests the token explicitly, so that no other pod mounts it by accident.
automountServiceAccountToken: false

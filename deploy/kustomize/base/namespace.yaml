apiVersion: v1
kind: Namespace
metadata:
  name: etcdscope
  labels:
    # All pods in this namespace must meet the restricted Pod Security Standard.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted

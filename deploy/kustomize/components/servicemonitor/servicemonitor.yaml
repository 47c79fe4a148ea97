apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: etcdscope
  namespace: etcdscope
  labels: {app.kubernetes.io/name: etcdscope}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: etcdscope}
  endpoints:
    - port: http
      path: /metrics
      interval: 15s
      # Keep the `cluster` label that the agent sets.
      honorLabels: true
      authorization:
        credentials: {name: etcdscope-token, key: token}

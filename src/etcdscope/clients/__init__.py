"""The clients of etcd, Kubernetes and Prometheus, and their connections."""

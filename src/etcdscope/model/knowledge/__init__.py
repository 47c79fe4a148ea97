"""Facts about etcd, gRPC and Kubernetes that several packages need."""

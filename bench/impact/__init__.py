"""What etcdscope says that clients got, beside what the clients of a real Kubernetes got."""

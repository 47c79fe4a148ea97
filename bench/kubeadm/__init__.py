"""etcdscope beside a real Kubernetes: three control-plane nodes that kubeadm sets up."""

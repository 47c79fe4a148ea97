"""A real Kubernetes: control-plane nodes that kubeadm sets up, each in namespaces of its own."""

"""A real Kubernetes control plane on a lab's members, laid out as by kubeadm, without a kubelet."""

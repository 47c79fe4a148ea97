"""Faults and repairs on three control-plane nodes that kubeadm sets up."""

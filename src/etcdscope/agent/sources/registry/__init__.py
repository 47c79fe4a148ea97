"""Counts the keys of etcd, by resource and namespace, from a live member or a file."""

"""Reads and evaluates the output of etcdctl."""

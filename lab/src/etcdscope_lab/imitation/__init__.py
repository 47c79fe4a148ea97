"""Runs real etcd with the settings and files that a platform gives it: `lab up --like`."""

"""Reads a local etcd's state from ``/proc`` and ``/sys``. All calls block briefly."""

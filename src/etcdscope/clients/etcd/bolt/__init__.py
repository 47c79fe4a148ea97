"""Reads etcd's database file (bbolt) without etcd, locks or writes."""

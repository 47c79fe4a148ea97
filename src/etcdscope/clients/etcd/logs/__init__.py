"""Parses etcd's log lines, in every format, into typed events."""

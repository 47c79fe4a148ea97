"""Access to etcd: calls, TLS, errors, log lines, database files."""

"""`bench`: load tests. They write to etcd, so the agent never imports them."""

"""Load tests for `etcdscope bench`. They write to etcd, so the agent never imports them."""

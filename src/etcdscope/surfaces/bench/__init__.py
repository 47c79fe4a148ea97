"""The output of `etcdscope bench`."""

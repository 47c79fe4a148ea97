"""What etcdscope costs a cluster of 2.3 GB, beside one of a tenth of that size."""

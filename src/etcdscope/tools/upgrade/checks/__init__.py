"""Pure checks of whether a cluster is ready for another version of etcd."""

from tests.clients.etcd.conftest import etcd, pki, series, start_etcd

__all__ = ["etcd", "pki", "series", "start_etcd"]

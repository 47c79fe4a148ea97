"""Reads etcd clusters from the series that Prometheus has scraped."""

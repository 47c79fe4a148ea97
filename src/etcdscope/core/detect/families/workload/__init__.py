"""Detectors for client workloads: failing requests, leases, and expensive reads and writes."""

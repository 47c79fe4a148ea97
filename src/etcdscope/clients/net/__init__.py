"""HTTP/1.1 and HTTP/2 connections, endpoints and proxies."""

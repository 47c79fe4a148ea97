"""Turns stored Kubernetes objects into requests to the API server."""

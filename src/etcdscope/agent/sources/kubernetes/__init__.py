"""Sources that read the Kubernetes API and each API server."""

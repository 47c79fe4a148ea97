"""What the HTTP clients of Kubernetes, Prometheus and the receivers share."""

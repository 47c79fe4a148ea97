"""Access to Kubernetes: credentials, requests, reflectors, objects."""

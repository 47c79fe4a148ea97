"""The agent's HTTP server: web page, API, ``/metrics`` and ``/healthz``."""

"""What people watch while an agent runs: the web UI with its API, and `top`."""

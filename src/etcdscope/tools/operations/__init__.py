"""`fix`, `defrag`, `move-leader` and `ok-to-stop`. The agent must not import this package."""

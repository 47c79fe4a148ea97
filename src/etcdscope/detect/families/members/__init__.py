"""Members' processes and hosts, and planned work on them."""

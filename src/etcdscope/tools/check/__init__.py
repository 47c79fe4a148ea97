"""`check`: observes a cluster until its verdict is sure."""

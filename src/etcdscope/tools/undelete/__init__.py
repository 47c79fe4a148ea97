"""`undelete`: creates deleted keys and objects again. The agent must not import this package."""

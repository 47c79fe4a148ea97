"""Executes plans against a live cluster. The agent must not import this package."""

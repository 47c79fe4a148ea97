"""Reads keys and history from a running member in bulk, without becoming its load."""

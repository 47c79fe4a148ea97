"""Builds the clients, sources and engine of one cluster from its settings."""

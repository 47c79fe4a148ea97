"""Observes clusters, keeps their history, and notifies people. It only reads."""

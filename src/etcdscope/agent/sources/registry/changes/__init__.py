"""Summarizes the history of a cluster or a snapshot: who wrote what, and what was deleted."""

"""Seeded months of a database, and when the quota detectors warn in them."""

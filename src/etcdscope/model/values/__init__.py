"""Observations that are records instead of numbers."""

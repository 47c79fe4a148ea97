"""Measures what clients get, and keeps that in the service record. No cause is an input."""

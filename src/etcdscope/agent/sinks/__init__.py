"""Notifies receivers of incidents; never decides whether an incident is worth it."""

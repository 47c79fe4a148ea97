"""Ranks the problems that a text shows, the cause first."""

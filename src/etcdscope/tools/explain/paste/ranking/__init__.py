"""Ranks the problems found in pasted text, so that the root cause is reported first."""

"""Parses, formats and masks text."""

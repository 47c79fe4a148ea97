"""Replaces the names in recorded readings by pseudonyms, so that a recording can be shared."""

"""The history on disk, and recordings."""

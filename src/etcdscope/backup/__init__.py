"""Saves and verifies snapshots, in a directory or in S3."""

"""Detectors for the size, contents, integrity and backups of the database."""

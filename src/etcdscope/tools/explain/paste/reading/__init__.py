"""Reads a text of any length, and keeps the lines that matter."""

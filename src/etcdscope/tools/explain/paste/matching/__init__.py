"""Finds the entries of ``reference`` that match the lines."""

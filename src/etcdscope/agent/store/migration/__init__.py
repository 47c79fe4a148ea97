"""Converts the tables and values of earlier releases, so that readers know only the present form.

Only the agent changes a file, and only its tables. Everything else is converted in memory.
"""

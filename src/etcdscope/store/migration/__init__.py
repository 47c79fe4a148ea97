"""Converts what earlier releases have stored, so that readers know only the present form.

Only the agent changes a file, and only its tables. Values and the service record are converted in
memory, for the rows and the period that are read.
"""

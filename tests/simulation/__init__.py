"""Runs the whole agent against a simulated cluster; see docs/contributing/writing-tests.md."""

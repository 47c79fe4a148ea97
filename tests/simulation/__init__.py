"""Runs the whole agent against a simulated cluster. CONTRIBUTING.md explains how to use it."""

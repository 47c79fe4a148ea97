"""Detectors for the processes and hosts of members, and for planned maintenance."""

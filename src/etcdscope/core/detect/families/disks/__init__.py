"""Slow, hung, shared and full disks."""

"""`registry`: counts of keys and changes as text, JSON, CSV and treemap.

The agent counts too, so the counting is in `agent/sources/registry/`.
"""

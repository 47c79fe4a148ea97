"""Decides whether a fault is over once its detector no longer finds it. Begin with ``rules.py``."""

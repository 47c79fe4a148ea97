"""Remedies: each is one pure function from a cluster's state and its platform to a plan.

``render`` prints a plan. ``advice`` expands the procedures that detectors and entries name.
"""

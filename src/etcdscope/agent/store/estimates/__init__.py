"""Makes a service record from samples, incidents and verdicts, for the time that has none.

It is made for the period that is read, and never stored.
"""

"""Overlapping faults that a seed draws, judged by a client that writes through each member."""

"""The loops that monitor one cluster, or a fleet."""

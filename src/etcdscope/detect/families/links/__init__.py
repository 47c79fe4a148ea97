"""The network between members."""

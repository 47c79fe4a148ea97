"""One page and one API for the clusters of several agents."""

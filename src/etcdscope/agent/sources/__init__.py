"""Sources poll one aspect of a cluster each, and parse the response into observations."""

"""Pure functions that group findings into incidents, each with a cause, a start and an end."""

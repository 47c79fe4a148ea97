"""The window of recent observations, and the arithmetic on it."""

"""Output, progress and questions on a terminal."""

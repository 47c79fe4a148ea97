"""Detectors: pure functions that turn a window of observations into findings."""

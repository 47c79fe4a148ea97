"""Reads what people type and save: text files, packed files, paths, times and durations."""

"""The commands that run once. Each has a folder with its logic, types, text and JSON."""

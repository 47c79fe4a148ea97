"""A command's process: its event loop, signals, log and garbage collection."""

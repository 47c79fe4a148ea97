"""The commands that --help lists under "Set up"."""

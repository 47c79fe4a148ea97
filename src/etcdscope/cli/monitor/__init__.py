"""The commands that --help lists under "Monitor"."""

"""The commands that --help lists under "Diagnose"."""

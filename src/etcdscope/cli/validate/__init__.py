"""The commands that --help lists under "Validate"."""

"""The arguments of each command. What a command does is in `tools` or `app`."""

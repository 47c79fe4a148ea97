"""The output of the commands that execute a plan."""

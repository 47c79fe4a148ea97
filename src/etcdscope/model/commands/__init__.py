"""The requests and the results of commands."""

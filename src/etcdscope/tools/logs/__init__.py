"""`logs`: the summary of whole log files."""

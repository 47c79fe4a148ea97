"""What was written and deleted in a range of revisions."""

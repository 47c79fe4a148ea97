"""A dry run of each member's next start: what it would read, and what it would meet."""

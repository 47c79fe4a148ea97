"""Text for a terminal: lines, symbols, members and incidents."""

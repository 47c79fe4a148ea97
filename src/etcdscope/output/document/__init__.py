"""Documents as a list of blocks, and how they are written as HTML or Markdown."""

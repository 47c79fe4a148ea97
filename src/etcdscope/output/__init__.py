"""How results are laid out, for the tools and the user interfaces."""

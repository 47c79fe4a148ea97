"""How findings open, join, change and close incidents. Start reading at ``follow.py``."""

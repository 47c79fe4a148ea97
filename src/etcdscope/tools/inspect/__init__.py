"""`inspect`: checks the data directories of stopped members, and chooses a recovery."""

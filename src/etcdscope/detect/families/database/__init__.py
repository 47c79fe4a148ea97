"""Size, contents, integrity and backups of the database."""

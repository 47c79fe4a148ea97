"""`backup`: saves, verifies and restores snapshots, in a directory or in S3."""

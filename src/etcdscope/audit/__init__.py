"""The security audit: what members, their files and their stored Secrets show. Read-only."""

"""Asks `ok-to-stop` about every member of a damaged cluster, and really stops those it approves."""

"""Quorum, leadership, membership and Raft's progress."""

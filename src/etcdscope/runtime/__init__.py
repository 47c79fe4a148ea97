"""The process's own resources: its clock, its CPU time and its threads."""

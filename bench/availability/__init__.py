"""The availability of a month: its cost with a year of history, and its figures in a real run."""

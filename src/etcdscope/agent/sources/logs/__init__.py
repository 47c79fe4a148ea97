"""Reads member logs from files, journald, standard input or HTTP requests."""

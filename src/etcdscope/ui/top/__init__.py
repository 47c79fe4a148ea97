"""``top``: the state of one or several clusters and their past, on a full-screen terminal."""

"""The running agent: assembles its clusters, history and web server, and reloads them."""

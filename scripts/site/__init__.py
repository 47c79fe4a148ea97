"""The manual as a site, built by Zensical from the Markdown that GitHub shows."""

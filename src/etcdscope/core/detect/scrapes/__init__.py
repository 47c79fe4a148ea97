"""Detection from metrics that are scraped every 15 to 60 seconds. See ``scrape_catalog.py``."""

"""What clients request."""

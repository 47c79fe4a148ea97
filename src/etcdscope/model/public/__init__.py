"""The public JSON, and its conversion from and to the model."""

"""The agent's state and history as plain values, for the API, `top` and reports."""

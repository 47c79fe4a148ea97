"""The sections Restart, Recovery, Capacity and Settings: pure functions of what was observed."""

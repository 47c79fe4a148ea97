"""Everything that decides, as pure functions: no I/O, no clock and no log."""

"""Pure functions over a window that several detectors share, with one module per topic."""

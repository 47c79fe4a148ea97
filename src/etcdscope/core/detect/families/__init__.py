"""The detectors: one module for each family of faults. A module's name appears in the JSON."""

"""Reads the settings from the configuration file, variables and service discovery."""

"""The reports on work on the SAN."""

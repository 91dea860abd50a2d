"""The rule that a `reconfigure` never makes a map in use worse, whatever has caused it. Start at `comparison`."""

"""The loop that polls this host's multipath health, and its supporting checks."""

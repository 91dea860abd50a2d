"""The runner of the slow readers of this host."""

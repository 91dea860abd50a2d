"""The users that depend on the name of a map. Start at `obstacles`."""

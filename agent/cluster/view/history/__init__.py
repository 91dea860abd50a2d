"""The descriptions of past edits, for the history and the events."""

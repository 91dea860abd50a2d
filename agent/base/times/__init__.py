"""The times that people type or paste, for every command and route that selects a range of time."""

"""The write path: validation of a user's change, its conversion to edits, edit history and acceptance of path changes."""

"""A node's local settings file: its schema, parsing and validation, and discovery of the host's addresses."""

"""The supported options: their tables, their value types, and the parsing of WWIDs, portals and regular expressions."""

"""The table of all problem codes that a node reports, each with its severity, description and hint."""

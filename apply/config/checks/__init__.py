"""Validation of configuration edits: errors that reject an edit, and warnings."""

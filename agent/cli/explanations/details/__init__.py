"""The exact conditions of codes, with one module for each subject."""

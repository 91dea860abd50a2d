"""Edits with which an admin accepts a changed set of paths, a disk or a size."""

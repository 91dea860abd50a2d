"""Acceptances: edits with which an admin accepts changed paths, lost NVMe namespaces, a disk identity or a smaller size."""

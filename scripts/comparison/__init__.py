"""The comparison of two trees' answers, which `scripts/compare` runs.

The scenarios always come from the work tree. Each tree plays them in a process of its own, with its own product and test helpers.
This package therefore imports neither of those directly: `helpers` has all the names that it needs.
"""

"""A node's local settings file: its schema, parsing and validation, and discovery of the host's addresses.

*Settings* belong to one node. The *configuration*, in contrast, is replicated to all nodes (see `apply.config`).
"""

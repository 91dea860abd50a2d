"""Released commands that repeat another one. They keep working, but only `--help-all` lists them, and they are never suggested."""

REPEATED_COMMANDS = {"member": "node", "audit accept": "accept", "san accept": "accept", "san audit": "audit"}
"""Each of these commands, and the usual command for its job."""

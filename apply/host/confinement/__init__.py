"""The confinement of the programs that the audit asks, so that each can write only to a temporary directory of its own."""

"""The loops that look after this host."""

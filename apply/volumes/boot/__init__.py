"""Readers of the facts that decide whether a host's storage returns after a reboot and survives one failure."""

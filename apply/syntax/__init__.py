"""Parsers for multipath.conf and Proxmox VE's storage.cfg, and a model of how multipathd interprets each keyword."""

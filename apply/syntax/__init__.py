"""Parsers for multipath.conf and Proxmox VE's storage.cfg, and a model of how multipathd interprets each keyword.

A *statement* is one keyword with its value or its block. The *overrides* are free-form multipath.conf text that an admin supplies.
"""

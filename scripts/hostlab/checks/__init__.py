"""Checks that run against the real multipath-tools."""

"""The checks that the host's own files work."""

from agent.audit.check import Check

CHECKS: tuple[Check, ...] = ()

"""The checks that LUNs with working paths are usable."""

from agent.audit.check import Check

CHECKS: tuple[Check, ...] = ()

"""The checks that the nodes agree."""

from agent.audit.check import Check

CHECKS: tuple[Check, ...] = ()

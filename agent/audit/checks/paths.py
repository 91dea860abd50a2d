"""The checks that each path can carry data."""

from agent.audit.check import Check

CHECKS: tuple[Check, ...] = ()

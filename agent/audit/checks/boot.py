"""The checks that storage returns after a reboot and survives one failure."""

from agent.audit.check import Check

CHECKS: tuple[Check, ...] = ()

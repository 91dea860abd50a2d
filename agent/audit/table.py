"""The table of all checks, in the order of the report."""

from agent.audit.check import Check
from agent.audit.checks import boot, files, paths, peers, usable

CHECKS: tuple[Check, ...] = (*peers.CHECKS, *files.CHECKS, *boot.CHECKS, *paths.CHECKS, *usable.CHECKS)

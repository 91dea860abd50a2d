"""The table of all checks, in the order of the report."""

from agent.audit.check import Check
from agent.audit.checks import boot, files, paths, usable
from agent.audit.checks.diagnosed import DOCTOR_CHECK, SAN_CHECK
from agent.audit.checks.peers import table as peers

CHECKS: tuple[Check, ...] = (*peers.CHECKS, *files.CHECKS, *boot.CHECKS, *paths.CHECKS, *usable.CHECKS, SAN_CHECK, DOCTOR_CHECK)

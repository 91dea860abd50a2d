"""The table of all checks, in the order of the report."""

from agent.features.audit.checks import boot, boot_disks, boot_network, files, iscsid, layers, mounts, paths, usable
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK, SAN_CHECK
from agent.features.audit.checks.failover import table as failover
from agent.features.audit.checks.peers import autoactivation
from agent.features.audit.checks.peers import table as peers
from agent.features.audit.model.check import Check

CHECKS: tuple[Check, ...] = (
    *peers.CHECKS,
    *files.CHECKS,
    *boot.CHECKS,
    autoactivation.CHECK,
    *mounts.CHECKS,
    *boot_disks.CHECKS,
    *boot_network.CHECKS,
    *layers.CHECKS,
    *iscsid.CHECKS,
    *failover.CHECKS,
    *paths.CHECKS,
    *usable.CHECKS,
    SAN_CHECK,
    DOCTOR_CHECK,
)

"""The effect of a stopped iscsid on `ok-to-stop`. Without it, the briefest interruption ends an iSCSI path permanently."""

from collections.abc import Mapping

from agent.cluster.san.checks.dependence import Doubt
from agent.cluster.san.parts import Link
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts

Readings = Mapping[str, Reading[IscsidFacts]]
"""The state of iscsid on the nodes that have a current report."""


def iscsid_doubt(readings: Readings, link: Link) -> Doubt | None:
    """Return a doubt if the link needs iscsid, and its node last found iscsid stopped."""
    facts = readings[link.node].facts if link.node in readings else None
    if facts is None or not facts.stopped or not _is_iscsi(link):
        return None
    if link.array_port.removeprefix("iscsi:") in facts.firmware_portals:
        return None
    return Doubt("iscsid is not running, so it would not return after an interruption", "Run `systemctl start iscsid` there")


def why_iscsid_unchecked(readings: Readings, link: Link) -> str:
    """Return why it is unknown whether the link has the iscsid that it may need, or an empty string."""
    if link.node not in readings or not _is_iscsi(link):
        return ""
    facts, error = readings[link.node]
    return error or (facts.unknown if facts is not None else "")


def _is_iscsi(link: Link) -> bool:
    return (link.array_port or link.host_port).startswith("iscsi:")

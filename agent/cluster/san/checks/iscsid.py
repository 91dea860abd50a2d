"""The effect of a stopped iscsid on `ok-to-stop`. Without it, the briefest interruption ends an iSCSI path permanently."""

from collections.abc import Mapping

from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import port_name
from apply.cells.audit.facts import Reading
from apply.cells.audit.iscsid import IscsidFacts

Readings = Mapping[str, Reading[IscsidFacts]]
"""The state of iscsid on the nodes that have a current report."""


def iscsid_doubt(readings: Readings, link: Link) -> Caveat | None:
    """Return a doubt if the link needs iscsid, and its node last found iscsid stopped."""
    facts = readings[link.node].facts if link.node in readings else None
    if facts is None or not facts.stopped or not _may_need_iscsid(link):
        return None
    if port_name(link.array_port) in facts.firmware_portals:
        return None
    return caveat(
        "needs-iscsid", "iscsid is not running, so it would not return after an interruption", "Run `systemctl start iscsid` <place:there>"
    )


def why_iscsid_unchecked(readings: Readings, link: Link) -> str:
    """Return why it is unknown whether the link has the iscsid that it may need, or an empty string."""
    if link.node not in readings or not _may_need_iscsid(link):
        return ""
    facts, error = readings[link.node]
    return error or (facts.unknown if facts is not None else "")


def _may_need_iscsid(link: Link) -> bool:
    if link.transport is None:
        return bool(link.array_port or link.host_port)  # iSCSI paths always name a port
    return link.transport.needs_iscsid

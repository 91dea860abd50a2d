"""The facts that decide whether a node's iSCSI sessions return after an interruption."""

from collections.abc import Sequence

from apply.cells.audit.facts import Facts


class IscsidFacts(Facts, frozen=True):
    """The state of iscsid. Only sessions that need it are considered."""

    SUBJECT = "iscsid"

    sessions: int = 0
    stopped: bool = False
    unknown: str = ""
    """Why it cannot be determined whether iscsid is running."""
    firmware_portals: Sequence[str] = ()
    """The portals at which an adapter's firmware manages all sessions."""

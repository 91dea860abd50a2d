"""The sentences that say what ends an acceptance."""

from enum import StrEnum

_REVOKED = "when you revoke it"


class Ending(StrEnum):
    """A sentence without its full stop. The web page translates it by its `key`."""

    PATHS = "A path that has worked for a minute is expected again. You cannot revoke this acceptance"
    EXPIRES = "It ends when it expires, or for a path that has worked for a minute. You cannot revoke it"
    AUDIT = f"It ends {_REVOKED}, or when a weakness turns into a fault. The same warning on another node is reported"
    MOUNT = f"It ends with this mount, when another node mounts the file system for writing again, or {_REVOKED}"
    STANDBY = f"It ends {_REVOKED}. A lost controller and a namespace without an accessible path are still reported"
    PARTS = f"It ends {_REVOKED}, or when the affected nodes or parts change"
    CABLING = f"It ends {_REVOKED}, or when the node's cabling changes"
    OTHER_USER = f"It ends {_REVOKED}, or when the path gets another kind of user"
    REPAIRED = f"It ends when the node has seen the repair, or {_REVOKED}. The next occurrence is reported"
    PASSIVE = f"It ends only {_REVOKED}, because a passive node is refused again after each failover"
    UNCOVERED = f"It ends when a returned path removes the weakness, or {_REVOKED}"
    AT_THE_LATEST = "At the latest, it ends when it expires"

    @property
    def key(self) -> str:
        """The name of the sentence in responses."""
        return self.name.lower().replace("_", "-")

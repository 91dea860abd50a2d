"""The iSCSI initiator names of this host, and whether another node has one of them too: cloned machines keep their master's.

A target takes two hosts of one name for one: each login may end the other's session, and a reservation of one holds for both.
"""

from collections.abc import Sequence
from pathlib import Path

from agent.view.cluster_view import Picture
from apply.host.iscsi_sessions import initiators
from store.codes.host import SAME_INITIATOR


class Initiators:
    """Looks now and then (see `HostChecks`); `names` are those of the sessions that there are."""

    def __init__(self, name: str, picture: Picture, root: Path = Path("/")) -> None:
        self.names: tuple[str, ...] = ()
        self._name = name
        self._picture = picture
        self._root = root

    def look(self) -> Sequence[str]:
        """Read them; there is nothing to say of that alone."""
        self.names = initiators(self._root)
        return ()

    def notes(self) -> Sequence[str]:
        """The names that other nodes have too. All of these say the same."""
        heard = [node for node in self._picture.heard() if node != self._name]
        others = {name for node in heard if self.names for name in self._picture.node_facts(node).initiators or ()}
        return [f"{SAME_INITIATOR}: several hosts have the iSCSI initiator name {name}" for name in self.names if name in others]

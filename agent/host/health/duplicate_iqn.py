"""Detection of iSCSI initiator names that several nodes share, which happens when machines are cloned.

A target treats two hosts with the same name as one. Each login may end the other host's session, and a reservation applies to both.
"""

from collections.abc import Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from apply.host.kernel.iscsi import initiator_names
from store.codes.finding import encode_note
from store.codes.host import SAME_INITIATOR
from store.threads import run_in_thread


class DuplicateIqnCheck:
    """A periodic check (see `PeriodicChecks`). `names` contains the initiator names of the current sessions."""

    def __init__(self, name: str, view: ClusterView, root: Path = Path("/")) -> None:
        self.names: tuple[str, ...] = ()
        self._name = name
        self._view = view
        self._root = root

    async def notes(self) -> Sequence[str]:
        """Read the local names, and return a note for each that a peer also uses. All affected nodes produce the same text."""
        self.names = await run_in_thread(initiator_names, self._root)
        peers = [node for node in self._view.fresh_nodes() if node != self._name]
        peer_names = {name for node in peers if self.names for name in self._view.node_facts(node).initiators or ()}
        return [
            encode_note(SAME_INITIATOR, f"several hosts have the iSCSI initiator name {name}") for name in self.names if name in peer_names
        ]

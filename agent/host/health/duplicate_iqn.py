"""Detection of iSCSI initiator names, NVMe host NQNs and host IDs that several nodes share, which happens when machines are cloned.

A target treats two hosts with the same name as one. Each login may end the other host's session, and a reservation applies to both.
"""

from collections.abc import Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from apply.host.kernel.iscsi import initiator_names
from apply.host.kernel.nvme_connections import fabric_controllers
from apply.multipathd.topology import sanitize
from store.codes.finding import encode_note
from store.codes.host import SAME_INITIATOR
from store.threads import run_in_thread

MAX_NVME_NAMES = 16
"""A plugin can give each volume its own host NQN."""


class DuplicateIqnCheck:
    """A periodic check (see `PeriodicChecks`). `names` contains the host's names in its current sessions and controllers."""

    def __init__(self, name: str, view: ClusterView, root: Path = Path("/")) -> None:
        self.names: tuple[str, ...] = ()
        self._name = name
        self._view = view
        self._root = root

    async def notes(self) -> Sequence[str]:
        """Read the local names, and return a note for each that a peer also uses. All affected nodes produce the same text."""
        nouns = await run_in_thread(_names_in_use, self._root)
        self.names = tuple(nouns)
        peers = [node for node in self._view.fresh_nodes() if node != self._name]
        peer_names = {name for node in peers if self.names for name in self._view.node_facts(node).initiators or ()}
        return [encode_note(SAME_INITIATOR, f"several hosts have the {noun} {name}") for name, noun in nouns.items() if name in peer_names]


def _names_in_use(root: Path) -> dict[str, str]:
    """Return each name with its kind. A clone's files do no harm until it connects, so they are not read. This call blocks."""
    of_nvme = {}
    for controller in fabric_controllers(root / "sys"):
        if controller.host_nqn:
            of_nvme[sanitize(controller.host_nqn)] = "NVMe host NQN"
        if controller.host_id.strip("0-"):  # zeros stand for no ID
            of_nvme[sanitize(controller.host_id)] = "NVMe host ID"
    return dict.fromkeys(initiator_names(root), "iSCSI initiator name") | dict(sorted(of_nvme.items())[:MAX_NVME_NAMES])

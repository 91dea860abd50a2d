"""Detection of iSCSI initiator names, NVMe host NQNs and host IDs that several nodes share, which happens when machines are cloned.

A target treats two hosts with the same name as one. Each login may end the other host's session, and a reservation applies to both.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from apply.host.iscsi.initiator_name import configured_initiator_name
from apply.host.kernel.iscsi import initiator_names
from apply.host.kernel.nvme_connections import fabric_controllers
from apply.host.nvme_config import default_host
from apply.multipathd.topology import sanitize
from store.codes.finding import Finding
from store.codes.initiators import HOST_ID, HOST_NQN, ISCSI_NAME, NameKind, shared_name_note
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

    async def notes(self) -> Sequence[Finding]:
        """Read the local names, and return a note for each that a peer also uses. Clones produce the same text."""
        kinds = await run_in_thread(_names_in_use, self._root)
        self.names = tuple(kinds)
        peers = [node for node in self._view.fresh_nodes() if node != self._name]
        peer_names = {name for node in peers if self.names for name in self._view.node_facts(node).initiators or ()}
        shared = {name: kind for name, kind in kinds.items() if name in peer_names}
        return await run_in_thread(_notes, self._root, shared) if shared else []


def _notes(root: Path, shared: Mapping[str, NameKind]) -> list[Finding]:
    """Compare the shared names with the host's files, and return their notes. This call blocks."""
    nvme = default_host(root)
    own = {ISCSI_NAME: configured_initiator_name(root).lower(), HOST_NQN: nvme.nqn, HOST_ID: nvme.id.lower()}
    notes = []
    for name, kind in shared.items():
        is_from_firmware_uuid = kind is not ISCSI_NAME and not own[kind]  # a new file replaces such a name
        notes.append(shared_name_note(kind, name, is_in_file=name == own[kind] or is_from_firmware_uuid))
    return notes


def _names_in_use(root: Path) -> dict[str, NameKind]:
    """Return each name with its kind. A clone's files do no harm until it connects, so they do not count. This call blocks."""
    of_nvme = {}
    for controller in fabric_controllers(root / "sys"):
        if controller.host_nqn:
            of_nvme[sanitize(controller.host_nqn)] = HOST_NQN
        if controller.host_id.strip("0-"):  # zeros stand for no ID
            of_nvme[sanitize(controller.host_id)] = HOST_ID
    return dict.fromkeys(initiator_names(root), ISCSI_NAME) | dict(sorted(of_nvme.items())[:MAX_NVME_NAMES])

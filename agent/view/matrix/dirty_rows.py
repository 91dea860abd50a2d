"""What the rows of the matrix are made from, and which rows it touches when some of that has changed."""

from collections.abc import Collection, Iterable, Mapping

from agent.view.config_view import ConfigView
from agent.view.matrix.row_versions import Key
from agent.view.proxmox_storages import ProxmoxTold
from agent.view.reported_cells import Told
from apply.cells.multipath_apply import ApplyDetail
from apply.config.expected_nodes import ExpectedNodes, nodes_of
from apply.config.model import Lun
from apply.memo import ByKey
from store.document import differing
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, STORAGE
from store.health.matrix import Expectation
from store.health.streams import Held, changed_keys

_APPLY = (MULTIPATH_APPLY, "config")
_shown: ByKey[Lun, tuple[str | None, bool]] = ByKey(lambda lun: (lun.alias, lun.enabled))


class Grounds:
    """Cells and configuration as they were taken last. Each `take_…` says what is not as it was."""

    def __init__(self, told: Told, proxmox: ProxmoxTold) -> None:
        self._told = told
        self._proxmox = proxmox
        self._entries: dict[str, Mapping[Key, Held]] = {}
        self._applied: dict[str, str | None] = {}
        self._luns: tuple[Mapping[str, tuple[str | None, bool]], Mapping[str, ExpectedNodes]] = ({}, {})
        """All that a row shows of the configuration, in any of its forms."""
        self.expectations: dict[str, dict[str, Expectation]] = {MULTIPATH_MAP: {}, MULTIPATH_APPLY: {}, STORAGE: {}}
        self.unsettled: frozenset[str] = frozenset()
        """The nodes that have not applied the present configuration."""

    def take_cells(self, node: str) -> list[Key]:
        """The node's cells that came, changed or went. An entry is never changed, so the same object is the same content."""
        before, now = self._entries.pop(node, {}), self._told.entries(node)
        if now:
            self._entries[node] = now
        if before.get(_APPLY) is not now.get(_APPLY):
            self._applied.pop(node, None)
            if (cell := self._told.cell(node, *_APPLY)) is not None:
                self._applied[node] = cell.read(ApplyDetail).applied
        return changed_keys(before, now)

    def take_luns(self, config: ConfigView) -> list[Key]:
        """The LUNs of which the configuration says something else."""
        expected, maps = config.expected, self.expectations[MULTIPATH_MAP]
        (luns, expecting), self._luns = self._luns, (_shown(config.model.luns), expected)
        changed = [(MULTIPATH_MAP, wwid) for wwid in differing(luns, self._luns[0]) | differing(expecting, expected)]
        for _, wwid in changed:
            if (lun := config.model.luns.get(wwid)) is not None and lun.enabled:
                found = expected[wwid]
                maps[wwid] = Expectation(found.nodes, wanted=bool(found.nodes or found.consumers))
            else:
                maps.pop(wwid, None)
        return changed

    def take_others(self, config: ConfigView) -> list[Key]:
        """The rows of other kinds that are expected elsewhere."""
        now = {MULTIPATH_APPLY: {"config": Expectation(config.members, wanted=True)}, STORAGE: self._storages(config)}
        changed = [(kind, name) for kind, found in now.items() for name in differing(self.expectations[kind], found)]
        self.expectations.update(now)
        return changed

    def take_unsettled(self, config: ConfigView, nodes: Iterable[str]) -> Collection[str]:
        """The nodes that have caught up with the configuration, or fallen behind it."""
        before, self.unsettled = self.unsettled, frozenset(node for node in nodes if self._applied.get(node) != config.apply_digest)
        return before ^ self.unsettled

    def keys(self) -> set[Key]:
        """All of which there is a cell or an expectation."""
        return {(kind, name) for kind, found in self.expectations.items() for name in found}.union(*self._entries.values())

    def _storages(self, config: ConfigView) -> dict[str, Expectation]:
        """Each storage of which nodes tell anything, with those of them that should have it."""
        found = {}
        for name, storage in config.model.storages.items():
            if storage.enabled and (told := [n for n in config.members if self._told.cell(n, STORAGE, name) is not None]):
                found[name] = Expectation(nodes_of(storage, config.model, config.members).intersection(told), wanted=True)
        for name in self._proxmox.storages:
            found[name] = Expectation(config.members.intersection(self._proxmox.nodes_of(name)), wanted=True)
        return found

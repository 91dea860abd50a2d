"""The checks that a trial can show something, and the notes on what it cannot show."""

from collections.abc import Collection, Iterable, Iterator

from msgspec import UNSET

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.features.trials.scope import affected_luns, hardware_handler, ignored_by_iscsi, options_for_new_maps
from apply.cells.audit.facts import read_facts
from apply.cells.audit.peers import PeerFacts
from apply.cells.audit.usable import MAX_IDLE_LUNS, UsableFacts
from apply.config.checks.shadowed_options import ignores_default
from apply.config.expected_nodes import expected_nodes
from apply.config.expected_portals import is_enabled_on
from apply.config.model import Storage
from apply.host.identity.transports import is_in_session
from store.document import STORAGE_PREFIX, Document, changed_keys
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.health.cells import AUDIT_FACTS

_MAX_LISTED = 20
_FAILOVER_NOTE = "settings for failover and queueing only show when a path fails, and Pathmesh never fails a path itself"


class Coverage:
    """The LUNs and storages that a change affects, compared with those of its canaries."""

    def __init__(self, view: ClusterView, canaries: Collection[str], before: Document, after: Document) -> None:
        self._view = view
        self.canaries = sorted(canaries)
        self._hosts = ReportedHostFacts(view)
        arrays = {}
        for node in view.node_names():
            for wwid, cell in view.maps(node).cells.items():
                if cell.situation.detail.path_list:
                    arrays[wwid] = (cell.inventory.vendor, cell.inventory.product)
        self._ignored = ignored_by_iscsi(before, after, arrays)
        self.luns = affected_luns(before, after, arrays, self._ignores)
        options = options_for_new_maps(before, after)
        if any(self._changes_handler(array, before, after) for array in set(arrays.values())):
            options.append("hardware_handler")
        self.unprovable = self._unprovable(options) or self._unprovable_on_iscsi()
        """The reason why this trial cannot pass without an admin, or an empty string."""
        self._storages: list[Storage] = []
        """The changed storages that have no known LUN, such as a new iSCSI target."""
        if names := {key.removeprefix(STORAGE_PREFIX) for key in changed_keys(before, after) if key.startswith(STORAGE_PREFIX)}:
            self._add_storages(names, before)
            self._add_storages(names, after)

    def check(self) -> None:
        """Raise UsageError `canary-unsuitable` unless each canary can show the change's effect, and some node is held."""
        for name in self.canaries:
            if reason := unsuitable_reason(self._view, name):
                raise _unsuitable(f"{quote_for_message(name)} cannot be a canary, because it {reason}")
        if self._view.config.members <= set(self.canaries):
            raise _unsuitable("all nodes are canaries, so no node would be held", "Name fewer nodes, or make the change without a trial")
        for name in self.canaries:
            if self._ignored.is_whole_change and self._has_only_iscsi([name], self._luns_of(name) or self._view.maps(name).cells):
                message = f"{self._iscsi_note()}, so a trial on {quote_for_message(name)} would show nothing"
                raise _unsuitable(
                    message, "Choose a node with Fibre Channel or SAS paths to the affected LUNs, or make the change without a trial"
                )
        if not self.luns and not self._storages:
            raise _unsuitable("the change affects no LUN, so a trial would show nothing", "Check the change, or make it without a trial")
        for name in self.canaries:
            if not self._luns_of(name) and not any(is_enabled_on(storage, name) for storage in self._storages):
                missing = f"LUNs ({self._names(self.luns)})" if self.luns else "storages"
                raise _unsuitable(f"{quote_for_message(name)} cannot be a canary, because it has none of the affected {missing}")

    def notes_before(self, soak: int) -> Iterator[str]:
        """Yield the limits of the trial that are known at its start."""
        if untried := self.luns.difference(*map(self._luns_of, self.canaries)):
            yield f"no canary has these affected LUNs: {self._names(untried)}"
        interval = max(self._view.node_facts(name).check_interval or 0 for name in self.canaries)
        if soak < interval:
            yield f"multipathd checks a path only every {interval} s, so a soak of {soak} s can miss a path that stops working"
        if self.unprovable:
            yield self.unprovable
        elif self._is_ignored_by_canaries():
            yield self._iscsi_note()
        yield _FAILOVER_NOTE

    def notes_after(self) -> Iterator[str]:
        """Yield the limits of the trial that are known after its soak."""
        idle, unknown, busy = set(), set(), set()
        for name in self.canaries:
            cells = self._view.maps(name).cells
            facts, error = read_facts(self._view.cell(name, AUDIT_FACTS, UsableFacts.SUBJECT), UsableFacts)
            listed = UNSET if facts is None or error else facts.idle_luns
            for wwid in self._luns_of(name) & cells.keys():
                if listed is not UNSET and wwid in listed:
                    idle.add(wwid)
                elif listed is not UNSET and len(listed) < MAX_IDLE_LUNS:
                    busy.add(wwid)
                elif cells[wwid].situation.fields.in_use is False:
                    idle.add(wwid)
                else:
                    unknown.add(wwid)
        if idle := idle - busy - unknown:
            yield f"these affected LUNs were idle on the canaries: {self._names(idle)}"
        if unknown := unknown - busy:
            yield f"it is unknown whether these affected LUNs had I/O on a canary: {self._names(unknown)}"

    def _ignores(self, keyword: str, wwid: str) -> bool:
        """Return whether a default is known to have no effect on a LUN."""
        if keyword in self._ignored.keywords:
            return self._has_only_iscsi(self._view.node_names(), [wwid])
        return ignores_default(self._view.config.model, self._hosts, keyword, wwid)

    def _has_only_iscsi(self, nodes: Iterable[str], luns: Collection[str]) -> bool:
        """Return whether the nodes have paths to these LUNs, and all are iSCSI. A path's identity does not reveal a hardware initiator."""
        cells = (self._view.maps(node).cells.get(wwid) for node in nodes for wwid in luns)
        paths = [path for cell in cells if cell for path in cell.situation.detail.path_list]
        return bool(paths) and all(is_in_session(path.id) for path in paths)

    def _is_ignored_by_canaries(self) -> bool:
        return bool(self._ignored.keywords) and self._has_only_iscsi(self.canaries, self.luns)

    def _iscsi_note(self) -> str:
        return f"software iSCSI ignores this change of {' and '.join(sorted(self._ignored.keywords))}"

    def _unprovable_on_iscsi(self) -> str:
        if not self._is_ignored_by_canaries():
            return ""
        # Vendors' device sections often include such a timeout. If it has no effect on any node, the rest can still be tried.
        if not self._ignored.is_whole_change and self._has_only_iscsi(self._view.node_names(), self.luns):
            return ""
        return f"{self._iscsi_note()}, and the canaries have no other paths to the affected LUNs, so end the trial yourself"

    def _changes_handler(self, array: tuple[str, str], before: Document, after: Document) -> bool:
        """Return whether an array gets another hardware handler than the canaries' maps have. An existing map keeps its handler."""
        wanted = hardware_handler(after, array)
        if wanted == hardware_handler(before, array):
            return False
        handlers: set[str | None] = set()
        for name in self.canaries:
            facts, _ = read_facts(self._view.cell(name, AUDIT_FACTS, PeerFacts.SUBJECT), PeerFacts)
            for maps in facts.settings if facts else ():
                if (maps.vendor, maps.product) == array:
                    handlers.add(maps.values.get("hardware_handler", ""))
        return handlers != {wanted}

    def _unprovable(self, options: list[str]) -> str:
        if not options or all(self.luns.isdisjoint(self._view.maps(name).cells) for name in self.canaries):
            return ""
        return f"only a new map shows the effect of {' and '.join(options)}, so reboot a canary, check it, and end the trial yourself"

    def _add_storages(self, names: set[str], document: Document) -> None:
        config = self._view.config
        model = self._view.model_cache(document, config.order)
        with_luns: set[str] = set()
        for wwid, expected in expected_nodes(model, config.members, config.inferred_groups)[0].items():
            if users := names & {name for consumer in expected.consumers for name in (consumer.storage, consumer.via)}:
                self.luns.add(wwid)
                with_luns |= users
        self._storages += [model.storages[name] for name in names - with_luns if name in model.storages]

    def _luns_of(self, node: str) -> set[str]:
        """Return the affected LUNs to which the node has a path, with or without a map."""
        luns = {lun.wwid for lun in self._view.visible_luns(node)}
        for situation, wwids in self._view.maps(node).groups.items():
            if situation.detail.paths["visible"]:
                luns.update(wwids)
        return luns & self.luns

    def _names(self, luns: Collection[str]) -> str:
        return abbreviate_list(sorted(map(display_names(self._view).short, luns)), _MAX_LISTED)


def unsuitable_reason(view: ClusterView, name: str) -> str:
    """Return why a node's reports cannot show the effect of a change, as a clause that follows its name, or an empty string."""
    facts = view.node_facts(name)
    if name not in view.config.members:
        return "is not a member of the cluster"
    if name not in view.fresh_nodes():
        return "is unreachable"
    if facts.monitor_only:
        return "is in monitor mode"
    if name in view.maintenance():
        return "is in maintenance, which hides its problems"
    if facts.daemon != "running":
        return "has no current answer from multipathd"
    if facts.omits_maps or not view.maps(name).complete:
        return "does not report all of its maps"
    return ""


def _unsuitable(message: str, hint: str = "Choose another node. `pathmesh matrix` shows the LUNs of each node") -> UsageError:
    return UsageError(message, code="canary-unsuitable", hint=hint)

"""The part of a health poll that concerns the native NVMe subsystems, with its memory from one poll to the next."""

from collections.abc import Awaitable, Callable, Mapping, Sequence

from msgspec.structs import replace

from apply.health.baseline import Baseline
from apply.health.classify import PathMemory
from apply.health.holddown import HoldDownState, update_holddown, with_holddown
from apply.health.maps.attachments import Watch
from apply.health.maps.inputs import PollInputs
from apply.health.nvme.cells import nvme_baselines, observe_nvme
from apply.health.nvme.detaches import Detaches
from apply.health.nvme.learning import learn_nvme
from apply.health.nvme.namespaces import BASELINE_PREFIX
from apply.health.nvme.path_sizes import NvmeKey
from apply.health.routine_work import Growth, next_growth
from apply.health.saved_history import SharedHistory, histories_to_save, resumed_holds
from apply.host.kernel.nvme_records import NvmeScan
from store.codes.maps import DETACHING, NAMESPACE_LOST
from store.document import keys_not_in
from store.health.cells import Cell

StoreBaselines = Callable[[dict[str, Baseline]], Awaitable[None]]


class SubsystemObserver:
    """The source of the subsystems' cells. The collector sets `scan` in each poll."""

    def __init__(self, on_presumed_detach: Callable[[str], None] = lambda _wwid: None) -> None:
        self.scan = NvmeScan()
        self.awaits_usage = False
        """Whether the last poll needs a new scan of the namespaces' users to tell a detach from a failure."""
        self._on_presumed_detach = on_presumed_detach
        self._memory: Mapping[NvmeKey, PathMemory] = {}
        self._holddown: dict[str, HoldDownState] = {}
        self._watches: Mapping[str, Mapping[str, Watch]] = {}
        self._sizes: Mapping[str, int] = {}
        self._growths: Mapping[str, Growth] = {}

    def histories(self) -> tuple[SharedHistory, ...]:
        """Return the histories to store."""
        return histories_to_save(self._holddown)

    def resume(self, saved: tuple[SharedHistory, ...]) -> None:
        """Continue with the histories of an earlier run. Call this before the first poll."""
        self._holddown = resumed_holds(saved)

    async def cells(self, view: PollInputs, before: Mapping[str, Baseline], store: StoreBaselines, *, learning: bool) -> list[Cell]:
        """Return the cells. The controllers are learned like the paths of a LUN."""
        subsystems, omitted, not_native = self.scan
        if not subsystems and not nvme_baselines(keys_not_in(before, view.model.enabled_wwids)):
            return []
        after = learn_nvme(before, subsystems, view.acceptances, view.model.settings, view.wall, learning=learning)
        detaches = Detaches(view, after, self._watches)
        detaches.update(subsystems, is_complete=not omitted)
        self._watches, self.awaits_usage = detaches.watches, detaches.awaits_usage
        await store(after)
        for wwid in sorted(detaches.presumed):
            self._on_presumed_detach(wwid)
        baselines = detaches.without_undecided(after)
        observed = observe_nvme(detaches.without_leftovers(subsystems), baselines, self._memory, view.now, view.wall, view.standby)
        self._memory = observed.memory
        # After a boot without native multipath, a learned subsystem is not lost. The rules for maps and plain disks apply to it.
        cells = [
            self._as_detaching(cell) if cell.id in detaches.detaching else cell for cell in observed.cells if cell.id not in not_native
        ]
        self._holddown = {
            cell.id: update_holddown(
                self._held(cell, before, baselines), cell, view.now, flap_failures=view.flap_failures, planned=view.planned_paths
            )
            for cell in cells
        }
        self._track_growth(cells, view.now)
        return [with_holddown(self._with_growth(cell), self._holddown[cell.id], view.wall) for cell in cells]

    def _track_growth(self, cells: Sequence[Cell], now: float) -> None:
        """Note the namespaces that have grown. The other nodes report their new size at their next poll."""
        sizes = {}
        growths = {}
        for cell in cells:
            for namespace in cell.detail.get("namespaces", ()):
                wwid = namespace["wwid"]
                sizes[wwid] = namespace["size_bytes"] or 0
                if growth := next_growth(self._growths.get(wwid), self._sizes.get(wwid), sizes[wwid], now):
                    growths[wwid] = growth
        self._sizes = sizes
        self._growths = growths

    def _with_growth(self, cell: Cell) -> Cell:
        if not self._growths or "namespaces" not in cell.detail:
            return cell
        namespaces = []
        for namespace in cell.detail["namespaces"]:
            growth = self._growths.get(namespace["wwid"])
            namespaces.append({**namespace, "grown_from": growth.former_size} if growth else namespace)
        return replace(cell, detail={**cell.detail, "namespaces": namespaces})

    def _held(self, cell: Cell, before: Mapping[str, Baseline], after: Mapping[str, Baseline]) -> HoldDownState | None:
        """Return the hold-down state of the last poll. An accepted loss needs no second poll, during which an alert could list it."""
        held, key = self._holddown.get(cell.id), BASELINE_PREFIX + cell.id
        is_just_accepted = key in before and key in after and before[key].applied != after[key].applied
        if held is None or NAMESPACE_LOST not in held.reasons or not is_just_accepted:
            return held
        return replace(held, state=cell.state, reasons=cell.reasons, better_polls=0)

    def _as_detaching(self, cell: Cell) -> Cell:
        """Return the cell without the problem of the removed paths. A problem that is already reported lasts until the last path goes."""
        reported = self._holddown.get(cell.id)
        if cell.state == "healthy" or reported is None:
            return cell
        has_lost_last_path = reported.state == "degraded" and (cell.state == "failed" or not cell.detail["path_list"])
        if reported.state not in ("healthy", "unexpected") and not has_lost_last_path:
            return cell
        return replace(cell, state="unexpected", reasons=(DETACHING,), detail={**cell.detail, "flags": []})

"""The part of a health poll that derives the cells of the multipath maps, with its memory from one poll to the next."""

import math
from collections.abc import Callable, Mapping

from msgspec.structs import replace

from apply.health.baseline import Baseline
from apply.health.links.traffic import TrafficHistory
from apply.health.maps.derive import DerivedCells, PollState, derive_map_cells
from apply.health.maps.inputs import PollInputs
from apply.health.observation import PathKey
from apply.health.outside_paths import UdevProperties, find_claimed_paths, identify_outside_paths
from apply.health.saved_history import SavedHistory, histories_to_save, resumed_holds, verdicts_to_save
from apply.health.sick.monitor import PathIo, SickPathMonitor
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.io_counters import IoCounters


class MapObserver:
    """The source of the maps' cells. The arguments are as in `HealthCollector`.

    A poll calls `derive` and `update_sick_paths` in a worker thread, and then `remember`. `is_fresh` is `PollReplies.fresh`.
    """

    def __init__(
        self,
        io_counters: IoCounters | None,
        wrong_disks: WrongDiskTracker | None,
        identify_device: Callable[[str], str],
        udev: UdevProperties,
    ) -> None:
        self._sick_paths = SickPathMonitor(io_counters) if io_counters is not None else None
        self._wrong_disks = wrong_disks
        self._identify_device = identify_device
        self._udev = udev
        self._memory = PollState()

    def derive(self, view: PollInputs, baselines: Mapping[str, Baseline], *, is_fresh: bool) -> tuple[PollInputs, DerivedCells]:
        """Return the completed inputs and the cells. The sick paths are still those of the last poll."""
        view = identify_outside_paths(view, baselines, self._identify_device)
        view = find_claimed_paths(view, self._memory.cell_cache, self._identify_device, self._udev)
        if self._sick_paths is not None and self._sick_paths.sick:
            view = replace(view, sick=self._sick_paths.sick)
        return self._derive_with_wrong_disks(view, baselines, is_fresh)

    def update_sick_paths(
        self, view: PollInputs, derived: DerivedCells, baselines: Mapping[str, Baseline], *, is_fresh: bool
    ) -> tuple[PollInputs, DerivedCells]:
        """Return the result of `derive` with the sick paths of this poll."""
        monitor = self._sick_paths
        if monitor is None:
            return view, derived
        if view.topology is None or not view.topology.complete or not is_fresh:
            monitor.pause()
        else:
            monitor.update(derived.memory.observed, view.now)
        if monitor.sick != view.sick:  # the monitor needs the paths of this poll, so its rare changes take a second pass
            view = replace(view, sick=monitor.sick)
            derived = derive_map_cells(view, self._memory, baselines)
        return view, derived

    def remember(self, derived: DerivedCells) -> None:
        """Make a poll's result the starting point of the next poll. Call this after its baselines are saved."""
        self._memory = derived.memory

    def history(self) -> SavedHistory:
        """Return the maps' part of the history to store."""
        sick = verdicts_to_save(self._sick_paths.records) if self._sick_paths is not None else {}
        other_disks = tuple(self._wrong_disks.other_disks) if self._wrong_disks is not None else ()
        return SavedHistory(maps=histories_to_save(self._memory.holds), sick=sick, other_disks=other_disks)

    def resume(self, saved: SavedHistory) -> None:
        """Continue with the history of an earlier run. Call this before the first poll."""
        self._memory = PollState(holds=resumed_holds(saved.maps))
        if self._sick_paths is not None:
            self._sick_paths.resume(saved.sick)
        if self._wrong_disks is not None:
            self._wrong_disks.resume(saved.other_disks)

    def seconds_until_block_is_problem(self, now: float) -> float:
        """Return the time until the next deadline of a blocked path, or infinity."""
        return min((end - now for end in self._memory.observed.block_deadlines() if end > now), default=math.inf)

    def path_io(self) -> dict[PathKey, PathIo]:
        """Return the latest I/O figures of the paths."""
        return self._sick_paths.figures() if self._sick_paths is not None else {}

    def link_traffic(self, now: float) -> TrafficHistory:
        """Return the recent I/O of the links."""
        return self._sick_paths.traffic.history(now) if self._sick_paths is not None else TrafficHistory(now, {}, 0)

    def _derive_with_wrong_disks(
        self, view: PollInputs, baselines: Mapping[str, Baseline], is_fresh: bool
    ) -> tuple[PollInputs, DerivedCells]:
        tracker = self._wrong_disks
        if tracker is None:
            return view, derive_map_cells(view, self._memory, baselines)
        topology = view.topology
        is_reliable = topology is not None and topology.complete and not topology.unreadable and is_fresh
        if topology is not None and is_reliable:
            tracker.update(topology, view.lun_paths, view.now, view.interrupted)
        view = replace(view, wrong=tracker.wrong)
        derived = derive_map_cells(view, self._memory, baselines)
        if is_reliable:
            tracker.review(derived.cells)
        return view, derived

"""The paths of a poll that need a reason, and the cell that lists their verdicts. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec import UNSET

from apply.cells.connections import ConnectionSettings
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.cells.path_reasons import MAX_CONNECTIONS, MAX_ENTRIES, MAX_LISTED_LUNS, DownPaths, ListedDevice, PathReasons
from apply.health.classify import USABLE, PathClass
from apply.health.reasons.table import FoundReason
from store.codes.maps import PATHS_UNVERIFIED
from store.codes.table import OVERRULES_PATHS, RISKS_DATA
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.detail import read_detail

_DOWN = (PathClass.FAILED, PathClass.SUSPECT)
_DOUBTS_THE_DISK = OVERRULES_PATHS | RISKS_DATA | {PATHS_UNVERIFIED}


class SuspectMap(NamedTuple):
    """A map or NVMe subsystem with a down or flapping path."""

    id: str
    sysfs: str = ""
    array: tuple[str, str] = ("", "")
    has_path: bool = False
    failed_devices: tuple[str, ...] = ()
    is_doubted: bool = False
    """Whether a path may lead to another disk."""
    has_equal_paths: bool = False
    """Whether several paths have the same ends, such as two sessions to one portal."""
    is_subsystem: bool = False


class Suspect(NamedTuple):
    """A path that is down, lost or flapping. A lost path has no `dev`."""

    map: SuspectMap
    path: str
    dev: str = ""
    is_up: bool = False

    @property
    def key(self) -> tuple[str, str, str]:
        """The value that stays the same while the path is examined."""
        return self.map.id, self.path, self.dev


class Examined(NamedTuple):
    """The verdict on one path. `address` is the SCSI address of its device, if the verdict concerns the device."""

    verdict: FoundReason
    address: str = ""
    connections: tuple[ConnectionSettings, ...] = ()
    """The settings that connect the path again."""


def suspects_of(cell: Cell) -> Iterator[Suspect]:
    """Yield the paths of a map's or subsystem's cell that need a reason."""
    detail, measures = cell.read(MapDetail), read_detail(cell.measures, MapMeasures)
    lun = SuspectMap(
        cell.id,
        measures.sysfs,
        (detail.vendor, detail.product),
        has_path=bool(detail.path_ids(*USABLE)),
        failed_devices=tuple(measures.devs.get(path.id, "") for path in detail.path_list if path.cls not in USABLE),
        is_doubted=bool(detail.wrong_devices) or not _DOUBTS_THE_DISK.isdisjoint((*cell.reasons, *detail.flags)),
        has_equal_paths=any("#" in path.id for path in detail.path_list),
        is_subsystem=cell.kind == NVME_SUBSYSTEM,
    )
    for path in detail.path_list:
        if path.cls in _DOWN or path.id in (detail.flapping_paths or ()):
            yield Suspect(lun, path.id, measures.devs.get(path.id, ""), path.cls not in _DOWN)
    yield from (Suspect(lun, path) for path in detail.missing_paths)


def path_reasons(findings: Iterable[tuple[Suspect, Examined | None]], ends: Callable[[str], tuple[str, str]]) -> PathReasons:
    """Return one entry for each link and verdict. `ends` returns the two ports of a path."""
    links: dict[tuple[str, str], dict[FoundReason | None, list[ListedDevice]]] = defaultdict(lambda: defaultdict(list))
    connections: dict[tuple[str, str, str], ConnectionSettings] = {}
    for suspect, found in findings:
        for settings in found.connections if found else ():
            connections.setdefault((settings.path, settings.nqn, settings.interface), settings)
        device = ListedDevice(suspect.map.id, suspect.dev, found.address) if found and found.address else ListedDevice(suspect.map.id)
        links[ends(suspect.path)][found.verdict if found else None].append(device)
    entries = [entry for link in sorted(links) for entry in _entries(link, links[link])]
    if len(entries) > MAX_ENTRIES:  # a link that has lost an entry would give its `rest` a wrong reason
        first_omitted = entries[MAX_ENTRIES]
        entries = [entry for entry in entries if (entry.host_port, entry.array_port) < (first_omitted.host_port, first_omitted.array_port)]
    return PathReasons(entries, [connections[key] for key in sorted(connections)[:MAX_CONNECTIONS]] or UNSET)


def _entries(link: tuple[str, str], groups: Mapping[FoundReason | None, list[ListedDevice]]) -> Iterator[DownPaths]:
    """Yield the entries of one link. The largest group covers the rest only if all other paths are listed."""
    largest = max(groups, key=lambda verdict: len(groups[verdict]))
    others_are_listed = all(len(devices) <= MAX_LISTED_LUNS for verdict, devices in groups.items() if verdict != largest)
    for verdict, devices in groups.items():
        rest = verdict == largest and others_are_listed
        # Without a list, the entry of a failed port stays the same while one LUN after the other follows.
        listed = [] if rest and len(groups) == 1 and not devices[0].dev else sorted(devices, key=lambda item: item.lun)[:MAX_LISTED_LUNS]
        if verdict is not None:
            yield DownPaths(*link, **verdict._asdict(), devices=listed, rest=rest)
        elif largest is not None:
            yield DownPaths(*link, devices=listed)

"""The cell of a map that multipathd has. Pure."""

import re
from collections.abc import Collection
from functools import lru_cache
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.multipath_map import ListedPath, MapDetail, MapMeasures, PathCounts
from apply.config.expected_portals import leads_to_session
from apply.config.model import Lun
from apply.health.baseline import Baseline, Compared
from apply.health.classify import SERVING, MapState, PathClass, PathExpectation, Verdict, map_verdict, queueing
from apply.health.identify_paths import single_failure_domain
from apply.health.maps.disk_risks import disk_faults, pending_size
from apply.health.maps.expectation import compared, expectation
from apply.health.maps.inputs import HostView
from apply.health.maps.priorities import better_group, is_optimized
from apply.health.maps.same_disk import Disk, DiskFaults, array_name, differs, with_disk
from apply.health.observation import MapView
from apply.multipathd.topology import clean
from store.codes.entry import Code
from store.codes.maps import (
    IO_HANGS,
    MAP_DIFFERS,
    MERGED_LUNS,
    MORE_THAN_PEERS,
    NON_OPTIMIZED_GROUP,
    PATH_LEFT_OUT,
    PATHS_NOT_LEARNED,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    UNLIKE_PEER,
    UNMANAGEABLE_WWID,
)
from store.health.cells import MULTIPATH_MAP, Cell
from store.limits import limit

MAX_PATHS_LISTED = limit("paths_per_lun")
"""Paths listed one by one in a cell; all of them are counted."""
_BESIDE_PEERS = {Compared.MORE: MORE_THAN_PEERS, Compared.UNLIKE: UNLIKE_PEER}
_READ_ONLY = {"ro": True, "rw": False}
_MANAGEABLE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:+=@,-]{0,126}")


def present_cell(view: HostView, found: MapView, baseline: Baseline, disk: Disk | None) -> Cell:
    """The cell of a map that is there.

    One that should not be there is `unexpected`, whatever its health, unless it lets I/O hang: then it fails whoever reads it.
    """
    wwid = found.map.uuid
    lun = view.model.luns.get(wwid)
    managed = lun if lun is not None and lun.enabled else None
    present = [path.id for path in found.paths]
    expected = expectation(view, managed, wwid, baseline, present)
    on_disk = disk_faults(disk, view.sizes.get(wwid), view.disk_record(wwid, baseline), view.disk_acceptance(wwid))
    switch_to = better_group(found)
    left_out = _left_out(view, wwid, expected.names.difference(present))
    verdict = map_verdict(
        [path.cls for path in found.paths],
        [
            *(path.reason for path in found.paths if path.reason),
            *on_disk.faults,
            *([PATH_LEFT_OUT] if left_out else []),
            *([NON_OPTIMIZED_GROUP] if switch_to else []),
        ],
        present,
        expected,
        suspended=found.suspended,
        unsafe=on_disk.unsafe,
        optimized=is_optimized(found, _known_priority(view, wwid, baseline), accepted=baseline.accepts_non_optimized),
    )
    flags = _flags(view, found, expected, verdict, baseline, on_disk)
    state, reasons = verdict.state.value, verdict.reasons
    if managed is not None and not reasons and _is_learning(view, managed, expected):
        reasons = (PATHS_NOT_LEARNED,)
    health: str | UnsetType = UNSET
    if lun is None or not view.may_carry(lun):
        health = state
        state = state if IO_HANGS in flags else "unexpected"
    detail = _detail(view, found, expected, verdict, baseline, disk)
    detail = msgspec.structs.replace(
        detail, allowed=managed is not None, health=health, flags=flags, better_group=switch_to or UNSET, left_out=left_out or UNSET
    )
    if not _MANAGEABLE.fullmatch(wwid):
        reasons = (UNMANAGEABLE_WWID, *reasons)
    return Cell(MULTIPATH_MAP, wwid, state, reasons, detail.told(), _measures(found).told(), view.wall)


def _is_learning(view: HostView, lun: Lun, expected: PathExpectation) -> bool:
    """Whether it will be known how many paths a LUN should have, and is not yet: one that was missing from the start shows by nothing."""
    return expected.source in ("none", "peers") and lun.expected_paths != "none" and view.model.settings.expected_paths != "none"


def _left_out(view: HostView, wwid: str, missing: Collection[str]) -> list[str]:
    """Return the path devices that multipathd should have added to the map.

    multipathd refuses a path that is larger than the map, and does not try again after the map is resized. A device of the map's size
    counts only while an expected path is missing, because an admin may have blacklisted it.
    """
    map_size = view.sizes.get(wwid, 0)
    outside = view.outside_map.get(wwid, {})
    return sorted(dev for dev, size in outside.items() if size > map_size > 0 or (missing and size == map_size))[:MAX_PATHS_LISTED]


def _known_priority(view: HostView, wwid: str, baseline: Baseline) -> int:
    """The highest priority that paths of a LUN are known to have; what a person accepted here counts more than other nodes do."""
    return baseline.priority if baseline.source == "accepted" else max(baseline.priority, view.peer_priorities.get(wwid, 0))


def _flags(
    view: HostView, found: MapView, expected: PathExpectation, verdict: Verdict, baseline: Baseline, on_disk: DiskFaults
) -> list[Code]:
    """What is worth knowing beside the state."""
    names = {path.id for path in found.paths}
    flags: list[Code] = []
    if single_failure_domain(sorted(names)):
        flags.append(SINGLE_FAILURE_DOMAIN)
    if MERGED_LUNS in on_disk.unsafe:
        flags.append(MERGED_LUNS)
    flags.extend(on_disk.flags)
    if leads_to_session(expected.names - names, view.sessions):
        flags.append(SESSION_WITHOUT_PATH)
    if flag := _BESIDE_PEERS.get(compared(view, found.map.uuid, baseline)):
        flags.append(flag)
    if verdict.state is MapState.FAILED and not found.count(*SERVING) and queueing(found.map) in ("on", "retry"):
        flags.append(IO_HANGS)
    if view.does_otherwise(found.map.uuid):
        flags.append(MAP_DIFFERS)
    return flags


def _detail(
    view: HostView, found: MapView, expected: PathExpectation, verdict: Verdict, baseline: Baseline, disk: Disk | None
) -> MapDetail:
    """What is told of a map beside its state, its flags, and whether it should be there."""
    wwid = found.map.uuid
    listed = [_listed(p.id, p.cls, p.group, p.path.chk_st, p.path.dm_st, p.path.dev_st) for p in found.paths[:MAX_PATHS_LISTED]]
    if disk is not None and differs(disk.told):
        devices = (path.path.dev for path in found.paths)
        listed = [
            with_disk(path, disk.seen.paths.get(dev), disk.exact.get(dev), disk.told) for path, dev in zip(listed, devices, strict=False)
        ]
    accepted = view.disk_acceptance(wwid)
    accepted_size = pending_size(disk, view.disk_record(wwid, baseline), accepted) if disk is not None else None
    count = [path.cls for path in found.paths].count
    # Without paths the last serial numbers still count: losing sight of a different disk does not end the risk.
    identity: dict[str, Any] = (
        disk.told._asdict() if disk is not None else {"serials": [*view.disk_record(wwid, baseline).serials] or UNSET}
    )
    return MapDetail(
        alias=None if found.map.name == wwid else clean(found.map.name),
        vendor=array_name(found.map.vend),
        product=array_name(found.map.prod),
        size_bytes=view.sizes.get(wwid) or (disk.seen.size_bytes if disk else None),
        redundancy=verdict.redundancy.value,
        paths=PathCounts(
            usable=count(PathClass.ACTIVE) + count(PathClass.STANDBY) + count(PathClass.MARGINAL),
            active=count(PathClass.ACTIVE),
            standby=count(PathClass.STANDBY),
            marginal=count(PathClass.MARGINAL),
            failed=count(PathClass.FAILED),
            visible=len(found.paths),
            expected=expected.count,
            expected_source=expected.source,
        ),
        missing_paths=sorted(expected.names - {path.id for path in found.paths}),
        queueing=queueing(found.map),
        path_list=listed,
        **identity,
        confirmed_serials=sorted(accepted.confirmation.serials) or UNSET,
        confirmed_products=sorted(accepted.confirmation.products) or UNSET,
        accepted_size=accepted_size or UNSET,
        baseline=list(baseline.identities),
        priority=baseline.priority or UNSET,
        read_only=_READ_ONLY.get(found.map.write_prot, UNSET),
        acked=baseline.told_acceptance(),
    )


@lru_cache(maxsize=256)  # the LUNs of an array share their ways, and how these fare
def _listed(name: str, cls: PathClass, group: int, checker: str, mapper: str, device: str) -> ListedPath:
    return ListedPath(name, cls.value, group, clean(checker), clean(mapper), clean(device))


def _measures(found: MapView) -> MapMeasures:
    listed = found.paths[:MAX_PATHS_LISTED]
    return MapMeasures(
        sysfs=clean(found.map.sysfs),
        devs={path.id: clean(path.path.dev) for path in listed},
        priorities={path.id: path.path.pri for path in listed},
        queueing_raw=clean(found.map.queueing),
        path_faults=found.map.path_faults,
        switch_grp=found.map.switch_grp,
        map_loads=found.map.map_loads,
        total_q_time=found.map.total_q_time,
        q_timeouts=found.map.q_timeouts,
    )

"""The cell of a map that exists in multipathd."""

import re
from collections.abc import Collection
from functools import lru_cache
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.multipath_map import ListedPath, MapDetail, MapMeasures, PathCounts
from apply.config.expected_portals import leads_to_session
from apply.config.model import Lun
from apply.health.baseline import Baseline, PeerComparison
from apply.health.classify import SERVING, MapDiagnosis, MapHealth, PathClass, PathExpectation, diagnose_map_paths, queueing_mode
from apply.health.identify_paths import single_failure_domain
from apply.health.maps.disk_risks import disk_faults, pending_size
from apply.health.maps.expectation import compare_with_peers, path_expectation
from apply.health.maps.inputs import PollInputs
from apply.health.maps.priorities import better_group, is_optimized
from apply.health.maps.same_disk import DiskFaults, ObservedDisk, array_name, paths_disagree, with_disk
from apply.health.observation import MapView
from apply.multipathd.topology import sanitize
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
"""The maximum number of paths that a cell lists individually. The counts include all paths."""
_PEER_FLAGS = {PeerComparison.MORE: MORE_THAN_PEERS, PeerComparison.UNLIKE: UNLIKE_PEER}
_READ_ONLY = {"ro": True, "rw": False}
_MANAGEABLE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:+=@,-]{0,126}")


def existing_map_cell(view: PollInputs, mpath: MapView, baseline: Baseline, disk: ObservedDisk | None) -> Cell:
    """Build the cell of an existing map.

    A map that should not exist is `unexpected` regardless of its health. The exception is a map on which I/O hangs, because that
    affects every reader.
    """
    wwid = mpath.map.uuid
    lun = view.model.luns.get(wwid)
    managed = lun if lun is not None and lun.enabled else None
    present = [path.id for path in mpath.paths]
    expected = path_expectation(view, managed, wwid, baseline, present)
    on_disk = disk_faults(disk, view.sizes.get(wwid), view.disk_record(wwid, baseline), view.disk_acceptance(wwid))
    switch_to = better_group(mpath)
    left_out = _left_out(view, wwid, expected.names.difference(present))
    diagnosis = diagnose_map_paths(
        [path.cls for path in mpath.paths],
        [
            *(path.reason for path in mpath.paths if path.reason),
            *on_disk.faults,
            *([PATH_LEFT_OUT] if left_out else []),
            *([NON_OPTIMIZED_GROUP] if switch_to else []),
        ],
        present,
        expected,
        suspended=mpath.suspended,
        unsafe=on_disk.unsafe,
        optimized=is_optimized(mpath, _known_priority(view, wwid, baseline), accepted=baseline.accepts_non_optimized),
    )
    flags = _flags(view, mpath, expected, diagnosis, baseline, on_disk)
    state, reasons = diagnosis.state.value, diagnosis.reasons
    if managed is not None and not reasons and _is_learning(view, managed, expected):
        reasons = (PATHS_NOT_LEARNED,)
    health: str | UnsetType = UNSET
    if lun is None or not view.may_carry(lun):
        health = state
        state = state if IO_HANGS in flags else "unexpected"
    detail = _detail(view, mpath, expected, diagnosis, baseline, disk)
    detail = msgspec.structs.replace(
        detail, allowed=managed is not None, health=health, flags=flags, better_group=switch_to or UNSET, left_out=left_out or UNSET
    )
    if not _MANAGEABLE.fullmatch(wwid):
        reasons = (UNMANAGEABLE_WWID, *reasons)
    return Cell(MULTIPATH_MAP, wwid, state, reasons, detail.to_plain(), _measures(mpath).to_plain(), view.wall)


def _is_learning(view: PollInputs, lun: Lun, expected: PathExpectation) -> bool:
    """Return whether the LUN's expected path count is still being learned. Until then, a path that never appeared goes unnoticed."""
    return expected.source in ("none", "peers") and lun.expected_paths != "none" and view.model.settings.expected_paths != "none"


def _left_out(view: PollInputs, wwid: str, missing: Collection[str]) -> list[str]:
    """Return the path devices that multipathd should have added to the map.

    multipathd refuses a path that is larger than the map, and does not try again after the map is resized. A device of the map's size
    counts only while an expected path is missing, because an admin may have blacklisted it.
    """
    map_size = view.sizes.get(wwid, 0)
    outside = view.outside_map.get(wwid, {})
    return sorted(dev for dev, size in outside.items() if size > map_size > 0 or (missing and size == map_size))[:MAX_PATHS_LISTED]


def _known_priority(view: PollInputs, wwid: str, baseline: Baseline) -> int:
    """Return the highest known path priority of a LUN. A local acceptance takes precedence over the values of other nodes."""
    return baseline.priority if baseline.source == "accepted" else max(baseline.priority, view.peer_priorities.get(wwid, 0))


def _flags(
    view: PollInputs, mpath: MapView, expected: PathExpectation, diagnosis: MapDiagnosis, baseline: Baseline, on_disk: DiskFaults
) -> list[Code]:
    """Return the informational flags of a map."""
    names = {path.id for path in mpath.paths}
    flags: list[Code] = []
    if single_failure_domain(sorted(names)):
        flags.append(SINGLE_FAILURE_DOMAIN)
    if MERGED_LUNS in on_disk.unsafe:
        flags.append(MERGED_LUNS)
    flags.extend(on_disk.flags)
    if leads_to_session(expected.names - names, view.sessions):
        flags.append(SESSION_WITHOUT_PATH)
    if flag := _PEER_FLAGS.get(compare_with_peers(view, mpath.map.uuid, baseline)):
        flags.append(flag)
    if diagnosis.state is MapHealth.FAILED and not mpath.count(*SERVING) and queueing_mode(mpath.map) in ("on", "retry"):
        flags.append(IO_HANGS)
    if view.has_drifted(mpath.map.uuid):
        flags.append(MAP_DIFFERS)
    return flags


def _detail(
    view: PollInputs, mpath: MapView, expected: PathExpectation, diagnosis: MapDiagnosis, baseline: Baseline, disk: ObservedDisk | None
) -> MapDetail:
    """Build the detail of a map, except for its state, its flags and whether it should exist."""
    wwid = mpath.map.uuid
    listed = [_listed_path(p.id, p.cls, p.group, p.path.chk_st, p.path.dm_st, p.path.dev_st) for p in mpath.paths[:MAX_PATHS_LISTED]]
    if disk is not None and paths_disagree(disk.summary):
        devices = (path.path.dev for path in mpath.paths)
        listed = [
            with_disk(path, disk.lun_paths.paths.get(dev), disk.exact.get(dev), disk.summary)
            for path, dev in zip(listed, devices, strict=False)
        ]
    accepted = view.disk_acceptance(wwid)
    accepted_size = pending_size(disk, view.disk_record(wwid, baseline), accepted) if disk is not None else None
    count = [path.cls for path in mpath.paths].count
    # Without paths the last serial numbers still count: losing sight of a different disk does not end the risk.
    identity: dict[str, Any] = (
        disk.summary._asdict() if disk is not None else {"serials": [*view.disk_record(wwid, baseline).serials] or UNSET}
    )
    return MapDetail(
        alias=None if mpath.map.name == wwid else sanitize(mpath.map.name),
        vendor=array_name(mpath.map.vend),
        product=array_name(mpath.map.prod),
        size_bytes=view.sizes.get(wwid) or (disk.lun_paths.size_bytes if disk else None),
        redundancy=diagnosis.redundancy.value,
        paths=PathCounts(
            usable=count(PathClass.ACTIVE) + count(PathClass.STANDBY) + count(PathClass.MARGINAL),
            active=count(PathClass.ACTIVE),
            standby=count(PathClass.STANDBY),
            marginal=count(PathClass.MARGINAL),
            failed=count(PathClass.FAILED),
            visible=len(mpath.paths),
            expected=expected.count,
            expected_source=expected.source,
        ),
        missing_paths=sorted(expected.names - {path.id for path in mpath.paths}),
        queueing=queueing_mode(mpath.map),
        path_list=listed,
        **identity,
        confirmed_serials=sorted(accepted.confirmation.serials) or UNSET,
        confirmed_products=sorted(accepted.confirmation.products) or UNSET,
        accepted_size=accepted_size or UNSET,
        baseline=list(baseline.identities),
        priority=baseline.priority or UNSET,
        read_only=_READ_ONLY.get(mpath.map.write_prot, UNSET),
        acked=baseline.reported_acceptance(),
    )


@lru_cache(maxsize=256)  # the LUNs of an array share their path identities and states
def _listed_path(name: str, cls: PathClass, group: int, checker: str, mapper: str, device: str) -> ListedPath:
    return ListedPath(name, cls.value, group, sanitize(checker), sanitize(mapper), sanitize(device))


def _measures(mpath: MapView) -> MapMeasures:
    listed = mpath.paths[:MAX_PATHS_LISTED]
    return MapMeasures(
        sysfs=sanitize(mpath.map.sysfs),
        devs={path.id: sanitize(path.path.dev) for path in listed},
        priorities={path.id: path.path.pri for path in listed},
        queueing_raw=sanitize(mpath.map.queueing),
        path_faults=mpath.map.path_faults,
        switch_grp=mpath.map.switch_grp,
        map_loads=mpath.map.map_loads,
        total_q_time=mpath.map.total_q_time,
        q_timeouts=mpath.map.q_timeouts,
    )

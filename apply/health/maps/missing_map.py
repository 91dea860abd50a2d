"""The cell (health on this node) of an expected map that multipathd does not have, or whose state is unknown."""

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_map import MapDetail, UnknownMap
from apply.config.expected_portals import leads_to_session
from apply.health.baseline import Baseline
from apply.health.classify import PathExpectation, count_paths
from apply.health.holddown import HoldDownState
from apply.health.maps.inputs import MapInputs, PollInputs
from apply.health.maps.same_disk import array_name
from store.codes.entry import Code
from store.codes.host import PRUNE_DEFERRED, WWID_BLACKLISTED, WWID_CREATE_FAILED
from store.codes.maps import (
    APPLY_IN_PROGRESS,
    BLACKLISTED,
    CREATE_FAILED,
    DAEMON_STARTING,
    MAP_VANISHED,
    NOT_ASSEMBLED,
    NOT_VISIBLE,
    RECOVERING,
    SESSION_WITHOUT_PATH,
)
from store.health.cells import MULTIPATH_MAP, Cell

MAP_PENDING_SECONDS = 60.0
"""The grace period for a map to appear after its LUN enters the allow-list, an apply begins, or the daemon starts."""
_EXISTING_STATES = frozenset({"healthy", "degraded", "failed"})


def missing_map_cell(
    view: PollInputs,
    inputs: MapInputs,
    expected: PathExpectation,
    baseline: Baseline,
    before: HoldDownState | None,
    busy_since: float | None,
) -> Cell:
    """Build the cell of an expected map that a complete reply does not list. A map that was already missing gets no grace period."""
    wwid, lun_paths = inputs.wwid, inputs.lun_paths
    record = inputs.disk_record(baseline)
    # Proxmox VE creates the map of a LUN that only it lists, whatever the mode of this node.
    monitor_only = inputs.allowed and view.outcome is not None and view.outcome.state is ApplyState.MONITOR
    has_empty_session = not inputs.arriving and leads_to_session(expected.names, view.sessions)
    detail = MapDetail(
        monitor_only=monitor_only or UNSET,
        alias=inputs.lun.alias if inputs.lun else None,
        vendor=array_name(lun_paths.vendor) if lun_paths else "",
        product=array_name(lun_paths.product) if lun_paths else "",
        size_bytes=lun_paths.size_bytes if lun_paths else None,
        allowed=inputs.allowed,
        paths={**count_paths([], expected), "visible": len(lun_paths.hcil) if lun_paths else 0},
        missing_paths=sorted(expected.names),
        paths_arriving=0 < len(expected.names) <= inputs.arriving or UNSET,
        flags=[*record.risks, *([SESSION_WITHOUT_PATH] if has_empty_session else [])],
        serials=list(record.serials) or UNSET,
        confirmed_serials=sorted(inputs.disk_acceptance.confirmation.serials) or UNSET,
        baseline=list(baseline.identities),
        acked=baseline.reported_acceptance(),
    ).to_plain()
    was_missing = before is not None and before.state == "missing"
    new = _is_recent(view, view.allowed_since.get(wwid, float("-inf"))) and (before is None or before.state not in _EXISTING_STATES)
    if (new or _is_applying(view)) and not was_missing and not monitor_only:
        return Cell(MULTIPATH_MAP, wwid, "pending", (APPLY_IN_PROGRESS,), detail, {}, view.wall)
    if busy_since is not None and view.now - busy_since < MAP_PENDING_SECONDS and not was_missing:
        return Cell(MULTIPATH_MAP, wwid, "pending", (DAEMON_STARTING,), detail, {}, view.wall)
    return Cell(MULTIPATH_MAP, wwid, "missing", (_missing_reason(view, wwid),), detail, {}, view.wall)


def vanished_map_cell(inputs: MapInputs, expected: PathExpectation, baseline: Baseline, wall: float) -> Cell:
    """Build the cell of an unconfigured map that disappeared without a clean detach.

    Its state is `failed`, because `missing` counts only on the nodes on which the configuration expects a LUN.
    """
    detail = MapDetail(
        alias=_last_name(inputs, baseline),
        paths=count_paths([], expected),
        missing_paths=list(baseline.identities),
        paths_arriving=0 < len(baseline.identities) <= inputs.arriving or UNSET,
        baseline=list(baseline.identities),
        acked=baseline.reported_acceptance(),
    )
    return Cell(MULTIPATH_MAP, inputs.wwid, "failed", (MAP_VANISHED,), detail.to_plain(), {}, wall)


def _last_name(inputs: MapInputs, baseline: Baseline) -> str | None:
    """Return the name that a tracked map had when it was last seen, or else the LUN's alias."""
    if baseline.attachment and baseline.attachment.name != inputs.wwid:
        return baseline.attachment.name
    return inputs.lun.alias if inputs.lun else None


def _is_recent(view: PollInputs, moment: float) -> bool:
    return 0 <= view.wall - moment < MAP_PENDING_SECONDS


def _is_applying(view: PollInputs) -> bool:
    """Return whether a running apply may still create the map. A deferred or long-running apply must not hide a missing map."""
    outcome = view.outcome
    if outcome is None or outcome.state is not ApplyState.PENDING or not _is_recent(view, outcome.since):
        return False
    return all(note.code != PRUNE_DEFERRED for note in outcome.notes)


def _missing_reason(view: PollInputs, wwid: str) -> Code:
    codes = {error.code for error in view.outcome.errors if error.wwid == wwid} if view.outcome else set()
    if wwid in view.lun_paths:
        return CREATE_FAILED if WWID_CREATE_FAILED in codes else NOT_ASSEMBLED
    if wwid in view.arriving:  # multipathd cannot know the devices yet, so an outage keeps its code until the map is back
        return NOT_VISIBLE
    return BLACKLISTED if wwid in view.attached or WWID_BLACKLISTED in codes else NOT_VISIBLE


def unknown_map_cell(view: PollInputs, inputs: MapInputs, code: Code, last_known: Cell | None, baseline: Baseline) -> Cell:
    """Build the cell of a map whose state is unknown, including its last known detail. `code` is the reason."""
    last = UNSET if last_known is None else _last_detail(last_known)
    answered = view.answered if view.topology is None and view.answered else UNSET
    detail = UnknownMap(_last_name(inputs, baseline), inputs.allowed, answered, last)
    if last is UNSET:  # the agent has restarted since it saw the map
        record, confirmed = inputs.disk_record(baseline), sorted(inputs.disk_acceptance.confirmation.serials)
        detail = replace(detail, flags=[*record.risks] or UNSET, serials=[*record.serials] or UNSET, confirmed_serials=confirmed or UNSET)
    return Cell(MULTIPATH_MAP, inputs.wwid, "unknown", (code,), detail.to_plain(), {}, view.wall)


def _last_detail(cell: Cell) -> dict[str, object]:
    return {"state": cell.state, "reasons": [reason for reason in cell.reasons if reason != RECOVERING], **cell.detail}

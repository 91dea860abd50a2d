"""Diagnosis of a native NVMe subsystem, which is expected on every node that reports it. This module does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from msgspec import UNSET

from agent.cluster.diagnosis.rows.cell_findings import cell_findings, escalate, write_protected
from agent.cluster.diagnosis.rows.node_splits import split_by_node
from agent.cluster.diagnosis.rows.sizes import describe_sizes, undersized
from apply.cells.nvme_subsystem import FORMER_SUFFIX, WRONG_SIZE, ListedNamespace, SubsystemDetail, SubsystemMeasures
from apply.health.classify import PathClass
from apply.health.nvme.luns import lists_all, omits_losses, replaced_namespaces
from apply.host.kernel.nvme_records import controller_works
from store.codes.advice import Advice, Hint, Role, Step
from store.codes.entry import Code
from store.codes.finding import Finding, Subject
from store.codes.maps import (
    ALL_PATHS_FAILED,
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    FLAPPING,
    IO_HANGS,
    MAP_READ_ONLY,
    NAMESPACE_LOST,
    NAMESPACE_NOT_VISIBLE,
    NAMESPACE_REPLACED,
    NO_PATHS,
    PATH_SIZE_MISMATCH,
    SIZES_DIFFER,
)
from store.codes.table import advice_for
from store.health.detail import read_detail
from store.health.matrix import CellState, EffectiveCell, Expectation, RowDiagnosis, roll_up
from store.shell import shell_command

_LOST = frozenset({PathClass.FAILED, PathClass.SUSPECT})
_MAX_LISTED = 4
_MAX_CHECKED_PATHS = 8
_RECONNECT = Advice.of(
    "Check the links and the array's ports. After `ctrl_loss_tmo`, the controller must also be connected again", is_general=True
)
_SUBSYSTEM_LOST = Advice.of(_RECONNECT, "If the subsystem was disconnected on purpose, run `pathmesh lun accept LUN --node NODE`")
"""The loss of all controllers is an error, which `pathmesh accept` refuses."""
_NO_NAMESPACE_LEFT = Advice.of(
    "The subsystem has no namespace on NODE. If it is no longer needed, run `nvme disconnect -n LUN` there, "
    "and then `pathmesh lun accept LUN --node NODE`",
    _RECONNECT,
)
_CHECK_ARRAY = "Check on the array that the namespace is online and attached to all controllers of this host"
_CHECK_ARRAY_THEN_RECONNECT = f"{_CHECK_ARRAY}. If it is, restore the lost connections"
_CHECK_ARRAY_OR_ACCEPT = Advice.of(_CHECK_ARRAY, Step("If it was detached on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT))
_RECONNECT_WHILE_WAITING = Advice.of(
    _RECONNECT, "The I/O continues when a path returns, and fails if `fast_io_fail_tmo` or `ctrl_loss_tmo` expires first", is_general=True
)


def diagnose_subsystem(nqn: str, cells: Mapping[str, EffectiveCell], _expectation: Expectation, excluded: Collection[str]) -> RowDiagnosis:
    """Diagnose one subsystem. Subsystems are not configured, so the expected nodes are those that have reported it."""
    expectation = Expectation(frozenset(cells), wanted=True)
    details = {node: cell.cell.read(SubsystemDetail) for node, cell in cells.items() if cell.cell is not None}
    smaller = _smaller_namespaces(cells, details, excluded)
    cells = {**cells, **{node: escalate(cells[node], CellState.DEGRADED, SIZES_DIFFER) for node in smaller}}
    read_only = _read_only_namespaces(cells, details, excluded)
    cells = {**cells, **{node: escalate(cells[node], CellState.DEGRADED, MAP_READ_ONLY) for node in read_only}}
    flags = {node: detail.flags for node, detail in details.items() if cells[node].state is not CellState.UNKNOWN}
    by_code = cell_findings(Subject.SUBSYSTEM, nqn, cells, expectation, excluded, flags)
    of_sizes = by_code.pop(SIZES_DIFFER, None)
    of_access = by_code.pop(MAP_READ_ONLY, None)
    findings = tuple(specific for finding in by_code.values() for specific in _add_specifics(finding, details))
    findings = tuple(specific for finding in findings for specific in _with_path_rescans(finding, cells))
    if of_sizes is not None:
        findings += tuple(_with_sizes(of_sizes, node, smaller.get(node, [])) for node in of_sizes.nodes)
    if of_access is not None:
        findings += tuple(_with_access(of_access, node, read_only.get(node, [])) for node in of_access.nodes)
    counted = {node: cell.state for node, cell in cells.items() if node not in excluded}
    lacking = {node: _without_namespaces(cells[node], details[node]) for node in lacking_namespaces(cells, details)}
    return RowDiagnosis({**cells, **lacking}, findings, roll_up(counted, expectation))


def _smaller_namespaces(
    cells: Mapping[str, EffectiveCell], details: Mapping[str, SubsystemDetail], excluded: Collection[str]
) -> dict[str, list[str]]:
    """Describe the namespaces that each node sees smaller than another node does. A node without a path adopts the size when it returns."""
    sizes: dict[str, dict[str, int | None]] = defaultdict(dict)
    grown_from: dict[str, dict[str, int]] = defaultdict(dict)
    for node, detail in details.items():
        is_current = node not in excluded and cells[node].state not in (CellState.UNKNOWN, CellState.PENDING)
        for namespace in detail.namespaces or () if is_current else ():
            if namespace.wwid and namespace.state != CellState.FAILED:
                sizes[namespace.wwid][node] = namespace.size_bytes
            if namespace.grown_from:
                grown_from[namespace.wwid][node] = namespace.grown_from
    smaller = defaultdict(list)
    for wwid, by_node in sizes.items():
        for node in undersized(by_node, grown_from=grown_from.get(wwid, {})):
            smaller[node].append(f"{wwid} ({describe_sizes(by_node, [node])})")
    return smaller


def _read_only_namespaces(
    cells: Mapping[str, EffectiveCell], details: Mapping[str, SubsystemDetail], excluded: Collection[str]
) -> dict[str, list[str]]:
    """Return the namespaces that each node cannot write to, although another node can."""
    access: dict[str, dict[str, object]] = defaultdict(dict)
    for node, detail in details.items():
        if node in excluded or cells[node].state in (CellState.UNKNOWN, CellState.PENDING):
            continue
        for namespace in detail.namespaces or ():
            # The kernel learns of a change only through a working path.
            if namespace.wwid and namespace.state != CellState.FAILED:
                access[namespace.wwid][node] = namespace.read_only
    protected = defaultdict(list)
    for wwid, by_node in access.items():
        for node in write_protected(by_node):
            protected[node].append(wwid)
    return protected


def _with_access(finding: Finding, node: str, namespaces: Sequence[str]) -> Finding:
    """Return the finding of one node. The kernel reads the write protection of a namespace when it scans a controller."""
    hint = f"Remove the write protection for this host on the array. {_rescan_step(node)}. If it was set with `blockdev`, undo that"
    return _naming(finding.reworded("a namespace is read-only although other nodes can write to it"), hint, namespaces)._replace(
        nodes=(node,)
    )


def _with_sizes(finding: Finding, node: str, namespaces: Sequence[str]) -> Finding:
    """Return the finding of one node."""
    hint = f"{_rescan_step(node)}. If the size stays smaller, check that all controllers of the array report the same size"
    return _naming(finding.reworded("nodes see different sizes"), hint, namespaces)._replace(nodes=(node,))


def _rescan_step(node: str) -> str:
    """Return the step that rescans a node's controllers. A plain `nvme ns-rescan` of an outdated one would shrink its namespaces."""
    return f"Run `{shell_command('pathmesh', 'lun', 'rescan', '--node', node)}`, which leaves out a controller with an outdated size"


def _with_path_rescans(finding: Finding, cells: Mapping[str, EffectiveCell]) -> Iterator[Finding]:
    """Yield the finding, apart for each node on which a rescan would bring back a path that has the wrong size."""
    if finding.code not in (PATH_SIZE_MISMATCH, ALL_PATHS_FAILED, IO_HANGS):
        yield finding
        return
    others = []
    for node in finding.nodes:
        if hint := _path_rescan(node, cells[node], only_failed=finding.code != PATH_SIZE_MISMATCH):
            yield finding._replace(advice=hint, nodes=(node,))
        else:
            others.append(node)
    if others:
        yield finding._replace(nodes=tuple(others))


def _path_rescan(node: str, effective: EffectiveCell, *, only_failed: bool) -> str:
    """Return the step for a node's paths with the wrong size, if it has any. Rescanning an outdated controller shrinks the device."""
    if effective.cell is None:
        return ""
    devices = read_detail(effective.cell.measures, SubsystemMeasures).devs
    paths = [
        (f"/dev/{devices[controller]}", namespace)
        for namespace in _with_wrong_size(effective.cell.read(SubsystemDetail))
        for controller, state in namespace.paths.items()
        if state == WRONG_SIZE and controller in devices
    ]
    wanted = {device for device, namespace in paths if namespace.state == CellState.FAILED or not only_failed}
    if not wanted:
        return ""
    # A controller scans all namespaces, so each one whose size differs on it must be checked.
    checked = sorted((device, namespace.nsid) for device, namespace in paths if device in wanted)
    if len(checked) > _MAX_CHECKED_PATHS:
        return _rescan_step(node)
    checks = "; ".join(shell_command("nvme", "id-ns", device, "-n", str(nsid)) for device, nsid in checked)
    rescans = "; ".join(shell_command("nvme", "ns-rescan", device) for device in sorted(wanted))
    return (
        f"Check on NODE that `{checks}` shows the new size as `nsze`, and then bring the path back with `{rescans}`. "
        "If it shows the old size, correct that on the array first, because the rescan would shrink the device"
    )


def _with_wrong_size(detail: SubsystemDetail) -> list[ListedNamespace]:
    return [namespace for namespace in detail.namespaces or () if WRONG_SIZE in namespace.paths.values()]


def lacking_namespaces(cells: Mapping[str, EffectiveCell], details: Mapping[str, SubsystemDetail]) -> dict[str, set[str]]:
    """Return the namespaces that each connected node lacks although another node has them. One that it has lost is a problem instead."""
    current = {node: detail for node, detail in details.items() if cells[node].state is not CellState.UNKNOWN}
    present = {namespace.wwid for detail in current.values() for namespace in detail.namespaces or ()} - {""}
    lacking = {}
    for node, detail in current.items():
        has_whole_list = detail.namespaces is not UNSET and lists_all(detail) and not omits_losses(detail)
        if cells[node].state is CellState.PENDING or not detail.paths["usable"] or not has_whole_list:
            continue
        own = {*(namespace.wwid for namespace in detail.namespaces or ()), *(lost.wwid for lost in detail.lost_namespaces or ())}
        if wwids := present - own:
            lacking[node] = wwids
    return lacking


def _without_namespaces(effective: EffectiveCell, detail: SubsystemDetail) -> EffectiveCell:
    """Return the cell of a node that lacks namespaces. That is no problem, but a connection to no disk at all is not healthy either."""
    if effective.state is not CellState.HEALTHY:
        return effective
    state = CellState.HEALTHY if detail.namespaces else CellState.ABSENT
    return EffectiveCell(state, (*effective.reasons, NAMESPACE_NOT_VISIBLE), effective.cell)


def affected_namespaces(code: Code, detail: SubsystemDetail) -> frozenset[str]:
    """Return the WWIDs of the namespaces that have this problem. The set is empty for a problem of the controllers."""
    if code == NAMESPACE_LOST:
        return frozenset(namespace.wwid for namespace in detail.lost_namespaces or ())
    if code == NAMESPACE_REPLACED:
        return frozenset(replaced_namespaces(detail))
    if code == ANA_INACCESSIBLE:
        return frozenset(namespace.wwid for namespace in _inaccessible_namespaces(detail))
    if code == PATH_SIZE_MISMATCH:
        return frozenset(namespace.wwid for namespace in _with_wrong_size(detail))
    if code == ALL_PATHS_FAILED:
        return frozenset(namespace.wwid for namespace in detail.namespaces or () if namespace.state == CellState.FAILED)
    return frozenset()


def _add_specifics(finding: Finding, details: Mapping[str, SubsystemDetail]) -> Iterable[Finding]:
    """Add the names of controllers and namespaces to a finding. Nodes share a finding only if the same text is true for each of them."""
    describe = _DESCRIPTIONS.get(finding.code)
    if describe is None:
        return [finding]
    return split_by_node(finding, lambda problem, node: describe(details.get(node, SubsystemDetail()), problem))


def _lost_controllers(detail: SubsystemDetail, finding: Finding) -> Finding:
    names = sorted({*detail.missing_paths, *(path.id for path in detail.path_list if path.cls in _LOST)})
    return _naming(finding, _controller_hint(detail), names, "paths")


def _controller_hint(detail: SubsystemDetail) -> Hint:
    """Recommend an acceptance only where it helps: it stops expecting lost controllers, and is refused if all remaining ones fail."""
    is_empty = detail.namespace_count == 0 and not detail.lost_namespaces
    if is_empty and detail.path_list and not detail.paths["usable"]:
        return _NO_NAMESPACE_LEFT
    if not detail.missing_paths:
        return _RECONNECT
    if not detail.path_list:
        return _SUBSYSTEM_LOST
    return advice_for(CONTROLLER_LOST) if detail.paths["usable"] else _RECONNECT


def _lost_namespaces(detail: SubsystemDetail, finding: Finding) -> Finding:
    names = [f"{namespace.nsid} ({namespace.wwid})" for namespace in detail.lost_namespaces or ()]
    hint = _namespace_hint(detail) if detail.paths["usable"] else _SUBSYSTEM_LOST if not detail.path_list else _RECONNECT
    return _naming(finding, hint, names, total=detail.lost_namespace_count or 0)


def _namespace_hint(detail: SubsystemDetail) -> Hint:
    """Offer to accept one namespace. With the NQN, the command would also give up the lost controllers."""
    if not detail.lost_namespaces:  # they have just returned, and the next poll has yet to confirm that
        return _CHECK_ARRAY
    # The name of the link in /dev/disk/by-id means the namespace even if its WWID is also configured or has a map.
    advice = advice_for(NAMESPACE_LOST, LUN=f"nvme-{detail.lost_namespaces[0].wwid}")
    return advice.rewritten(lambda step: f"{step}. Repeat that for each lost namespace") if len(detail.lost_namespaces) > 1 else advice


def _replaced(detail: SubsystemDetail, finding: Finding) -> Finding:
    users = detail.namespace_users or {}
    names = [f"{wwid} ({', '.join(users[wwid + FORMER_SUFFIX].used_by or ())})" for wwid in replaced_namespaces(detail)]
    return _naming(finding, advice_for(NAMESPACE_REPLACED), names)


def _inaccessible_namespaces(detail: SubsystemDetail) -> list[ListedNamespace]:
    live = {path.id for path in detail.path_list if controller_works(path.state)}

    def affected(namespace: ListedNamespace) -> bool:
        states = {state for controller, state in namespace.paths.items() if controller in live and not detail.is_standby(state)}
        return bool(namespace.missing_paths or states - {"optimized", "non-optimized", "none", WRONG_SIZE})

    return [namespace for namespace in detail.namespaces or () if affected(namespace)]


def _inaccessible(detail: SubsystemDetail, finding: Finding) -> Finding:
    namespaces = _inaccessible_namespaces(detail)
    detached = any(namespace.missing_paths for namespace in namespaces)
    hint = _CHECK_ARRAY_OR_ACCEPT if detached else _CHECK_ARRAY
    return _naming(finding, hint, [f"{namespace.nsid} ({namespace.wwid})" for namespace in namespaces])


def _wrong_size(detail: SubsystemDetail, finding: Finding) -> Finding:
    return _naming(finding, advice_for(PATH_SIZE_MISMATCH), [f"{item.nsid} ({item.wwid})" for item in _with_wrong_size(detail)])


def _no_path(detail: SubsystemDetail, finding: Finding) -> Finding:
    if not detail.paths["usable"]:
        return finding._replace(advice=_controller_hint(detail))
    return _naming(finding.reworded("a namespace has no usable path"), _remedy(detail), _failed_namespaces(detail))


def _waiting_io(detail: SubsystemDetail, finding: Finding) -> Finding:
    if not detail.paths["usable"]:
        return finding.reworded("I/O is queued because no controller is live")._replace(advice=_RECONNECT_WHILE_WAITING)
    return _naming(finding.reworded("I/O is queued because a namespace has no usable path"), _remedy(detail), _failed_namespaces(detail))


def _flapping(detail: SubsystemDetail, finding: Finding) -> Finding:
    return _naming(finding, advice_for(FLAPPING), detail.flapping_paths or (), "paths")


def _remedy(detail: SubsystemDetail) -> str:
    """Return the step for a namespace that the live controllers do not serve. A lost controller may be another fault."""
    return _CHECK_ARRAY_THEN_RECONNECT if detail.missing_paths or detail.paths["failed"] else _CHECK_ARRAY


def _failed_namespaces(detail: SubsystemDetail) -> list[str]:
    return [f"{item.nsid} ({item.wwid})" for item in detail.namespaces or () if item.state == CellState.FAILED]


def _naming(finding: Finding, hint: Hint, names: Sequence[str], parameter: str = "namespaces", total: int = 0) -> Finding:
    """Return the finding with this hint, and with a list of names as a parameter that ends its message."""
    more = max(total, len(names)) - _MAX_LISTED
    listed = ", ".join(names[:_MAX_LISTED]) + (f" and {more} more" if more > 0 else "")
    named = finding.reworded(f"{{message}}: {{{parameter}}}", **{parameter: listed}) if names else finding
    return named._replace(advice=hint)


_DESCRIPTIONS: Mapping[Code, Callable[[SubsystemDetail, Finding], Finding]] = {
    CONTROLLER_LOST: _lost_controllers,
    NAMESPACE_LOST: _lost_namespaces,
    NAMESPACE_REPLACED: _replaced,
    ANA_INACCESSIBLE: _inaccessible,
    PATH_SIZE_MISMATCH: _wrong_size,
    ALL_PATHS_FAILED: _no_path,
    NO_PATHS: _no_path,
    IO_HANGS: _waiting_io,
    FLAPPING: _flapping,
}

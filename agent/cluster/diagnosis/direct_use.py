"""Diagnosis of LUNs that a node uses through one path device although they have several paths. This module does no I/O.

If the LUN is expected on the node, its missing map is a problem already. That problem then gets the device and the user, and no second
problem is reported.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from apply.cells.direct_disks import DirectDisk
from store.codes.advice import Advice
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import BLACKLISTED, CREATE_FAILED, NOT_ASSEMBLED, NOT_VISIBLE, PATH_USED_DIRECTLY
from store.codes.storages import LV_ON_PATH
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP, STORAGE
from store.health.matrix import CellState, Row
from store.shell import shell_command

DirectUses = Mapping[tuple[str, str], Sequence[DirectDisk]]
"""The devices in use, by WWID and node."""

_MAX_LISTED = 3
_UNEXPLAINED_CODES = frozenset({NOT_ASSEMBLED, BLACKLISTED, NOT_VISIBLE})
"""The problems of a missing map that do not name the user. With `CREATE_FAILED`, the error of the apply does."""
_USE_TEXTS = {"mount": "mounted on {}", "swap": "swap", "pv": "volume group {}", "md": "RAID array {}", "zfs": "ZFS pool {}"}
_USE_TEXTS |= {"dm": "held by {}", "open": "opened by {}", "loop": "loop device {}", "journal": "a journal", "export": "exported as {}"}
_BYPASS_HINT = "Stop the user of the path device on NODE, and configure it to use the LUN's map in /dev/mapper instead"
_NOT_NATIVE = "If nvme_core.multipath=N is set on NODE by mistake, remove it and reboot when the host is empty, so that no map is needed"
_RETIRED_HINT = "The LUN was retired. Stop the user of the path device on NODE, and run `pathmesh lun retire LUN` again"


def single_path_uses(disks_by_node: Mapping[str, Iterable[DirectDisk]]) -> DirectUses:
    """Return the confirmed uses of disks that have several paths."""
    uses: dict[tuple[str, str], list[DirectDisk]] = {}
    for node, disks in disks_by_node.items():
        for disk in disks:
            if disk.confirmed and disk.paths > 1 and disk.wwid:
                uses.setdefault((disk.wwid, node), []).append(disk)
    return uses


def direct_use_findings(uses: DirectUses, rows: Mapping[str, Mapping[str, Row]], retired: Collection[str] = ()) -> Iterator[Finding]:
    """Yield a finding for each use that the rows do not report as another problem. The `retired` LUNs must not get a map."""
    for (wwid, node), disks in sorted(uses.items()):
        row = rows[MULTIPATH_MAP].get(wwid)
        if row is None or not _is_reported(row, node, disks, rows[STORAGE].values()):
            problem = _with_use(finding(PATH_USED_DIRECTLY, about=Subject.LUN, ids=(wwid,), nodes=(node,)), "", disks)
            if wwid in retired:
                problem = problem._replace(advice=_RETIRED_HINT)
            elif disks[0].has_map:
                problem = problem._replace(advice=_bypass_hint(disks))
            elif disks[0].dev.startswith("nvme"):
                problem = problem._replace(advice=Advice.of(_NOT_NATIVE, problem.advice))
            yield problem


def _bypass_hint(disks: Sequence[DirectDisk]) -> str:
    """Return how to move the users of path devices to the map that the LUN already has."""
    uses = sorted({use for disk in disks for use in disk.used_by})
    if not uses or not all(use.startswith("pv:") for use in uses):
        return _BYPASS_HINT
    deactivate = shell_command("vgchange", "--activate", "n", *(use.removeprefix("pv:") for use in uses))
    return (
        f"Stop the users of the volumes on NODE, and run `{deactivate}` there. "
        "Check that `pvs` shows the map, then activate the volumes that this node needs"
    )


def with_direct_use(problem: Finding, uses: DirectUses) -> list[Finding]:
    """Return a row's finding. If it is about a missing map, split off the nodes that use a path device, and name the device and user."""
    if not uses or problem.code not in _UNEXPLAINED_CODES or not problem.ids:
        return [problem]
    used = {node: disks for node in problem.nodes if (disks := uses.get((problem.ids[0], node)))}
    others = tuple(node for node in problem.nodes if node not in used)
    first_step = "Stop using the path device on NODE before the map is created"
    hint = Advice.of(first_step, "Then run `multipathd add map WWID`" if problem.code == NOT_ASSEMBLED else problem.advice)
    explained = [
        _with_use(problem, "{message}; ", disks)._replace(advice=hint, nodes=(node,), arguments=((node, "WWID", disks[0].wwid),))
        for node, disks in used.items()
    ]
    return [*explained, problem._replace(nodes=others)] if others else explained


def names_direct_use(problem: Finding, uses: DirectUses) -> bool:
    """Return whether an ungrouped finding names one of these uses, as a problem of its own or as the reason for a missing map."""
    explains_missing_map = problem.code in _UNEXPLAINED_CODES and any((problem.wwid, node) in uses for node in problem.nodes)
    return problem.code == PATH_USED_DIRECTLY or explains_missing_map


def _is_reported(row: Row, node: str, disks: Sequence[DirectDisk], storages: Iterable[Row]) -> bool:
    """Return whether the missing map is reported for this node, or is about to be created or reported."""
    if node in row.nodes and row.nodes[node].state is CellState.PENDING:
        return True
    if any(node in problem.nodes and (problem.code in _UNEXPLAINED_CODES or problem.code == CREATE_FAILED) for problem in row.findings):
        return True
    only_lvm = all(use.startswith("pv:") for disk in disks for use in disk.used_by)
    return only_lvm and any(problem.code == LV_ON_PATH and node in problem.nodes for storage in storages for problem in storage.findings)


def _with_use(problem: Finding, opening: str, disks: Sequence[DirectDisk]) -> Finding:
    devices = [f"{disk.dev} ({abbreviate_list([*map(_describe_use, disk.used_by)], _MAX_LISTED)})" for disk in disks]
    how = "instead of its map" if disks[0].has_map else "without a map"
    template = opening + "in use through {devices} " + how + ", although it has {path_count} paths"
    return problem.reworded(template, devices=abbreviate_list(devices, _MAX_LISTED), path_count=disks[0].paths)


def _describe_use(use: str) -> str:
    if use == "mount:(another namespace)":
        return "mounted in another namespace"
    kind, _, name = use.partition(":")
    return _USE_TEXTS[kind].format(name) if kind in _USE_TEXTS else use

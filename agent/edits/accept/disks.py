"""Confirming that a LUN is one disk, and accepting its smaller size.

Both end a "data at risk" error on all nodes. They are therefore separate from accepting paths, and each covers one LUN and only the
values that the admin was shown.
"""

from collections.abc import Collection
from typing import NamedTuple

from agent.cluster.diagnosis.disks import DiskDetail, identity_of
from agent.cluster.diagnosis.rows.maps import disk_reports
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from apply.cells.multipath_map import MapDetail
from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX, confirmation_options, size_options
from store.codes.entry import Code
from store.codes.maps import LUN_SHRUNK, MERGED_LUNS, PRODUCT_DIFFERS
from store.errors import ConflictError, UsageError, abbreviate_list, format_precise_size
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Row
from store.replica.clocks import Dot
from store.replica.feature_level import DISK_ACCEPTANCES_LEVEL
from store.shell import shell_command


class ConfirmedDisk(NamedTuple):
    """The disk that each node reports, the confirmed values, and the edit (None in a dry run)."""

    disks: dict[str, DiskDetail]
    confirmation: DiskConfirmation
    edit: Dot | None


class AcceptedSize(NamedTuple):
    """The accepted size, the size of each node's map (both in bytes), and the edit (None in a dry run)."""

    size: int
    map_sizes: dict[str, int]
    edit: Dot | None


async def confirm_disk(
    view: ClusterView, writer: EditWriter, wwid: str, *, shown: DiskConfirmation | None, reason: str, dry_run: bool
) -> ConfirmedDisk:
    """Confirm that the serial numbers and product names which the nodes report for a LUN belong to one disk.

    Raises UsageError `nothing-to-accept`, `sizes-disagree` or `level-too-low`, and ConflictError `accept-changed` if the values differ
    from those `shown`.
    """
    lun = view.config.model.alias_or_wwid(wwid)
    row = _require_row_with_problem(view, wwid, (MERGED_LUNS, PRODUCT_DIFFERS), "is not reported as different disks")
    reports = disk_reports(row.nodes)
    sizes = {size for node, report in reports.items() if report.current for size in _path_sizes(row, node)}
    _require_one_size(lun, sizes, "Disks of different sizes are not one disk. If the LUN was resized, rescan its paths on all nodes first")
    disks = {node: report.disk for node, report in sorted(reports.items())}
    identity = identity_of(disks.values())
    confirmation = DiskConfirmation(identity.serials, identity.products)
    if shown not in (None, confirmation):
        raise _values_changed_error(f"the serial numbers or product names of LUN {lun} differ from those that were shown")
    changes = {DISK_PREFIX + wwid: confirmation_options(confirmation)}
    edit = await writer.record(changes, reason=reason or f"confirmed that {wwid} is one disk", dry_run=dry_run)
    return ConfirmedDisk(disks, confirmation, edit)


async def accept_size(view: ClusterView, writer: EditWriter, wwid: str, *, shown: int | None, reason: str, dry_run: bool) -> AcceptedSize:
    """Accept the size to which a LUN has shrunk. No map is resized.

    Raises the same errors as `confirm_disk`, and UsageError `cell-unknown` if no node can see the smaller size now.
    """
    lun = view.config.model.alias_or_wwid(wwid)
    if wwid not in view.config.model.enabled_wwids:
        message = f"LUN {lun} is disabled or not configured, so Pathmesh does not track its size"
        command = shell_command("pathmesh", "lun", "show", lun)
        raise UsageError(message, code="nothing-to-accept", hint=f"Run `{command}` to see its problems and how to fix them")
    row = _require_row_with_problem(view, wwid, (LUN_SHRUNK,), "is not reported as shrunk")
    current = {node: report for node, report in sorted(disk_reports(row.nodes).items()) if report.current}
    sizes = {min(path_sizes) for node, report in current.items() if LUN_SHRUNK in report.risks and (path_sizes := _path_sizes(row, node))}
    sizes = sizes or {report.disk.accepted_size for report in current.values() if report.disk.accepted_size}
    if not sizes:
        hint = f"Rescan the LUN's paths on a node that is online. `{shell_command('pathmesh', 'lun', 'show', lun)}` lists the nodes"
        raise UsageError(f"no node can see the smaller size of LUN {lun} now", code="cell-unknown", hint=hint)
    _require_one_size(lun, sizes, "Rescan the LUN's paths on all nodes, then repeat the command")
    [size] = sizes
    if shown not in (None, size):
        raise _values_changed_error(f"LUN {lun} now has {format_precise_size(size)}, which is not the size that was shown")
    reason = reason or f"accepted that {wwid} has shrunk to {format_precise_size(size)}"
    edit = await writer.record({SIZE_PREFIX + wwid: size_options(size)}, reason=reason, dry_run=dry_run)
    return AcceptedSize(size, {node: report.disk.size_bytes for node, report in current.items() if report.disk.size_bytes}, edit)


def _require_row_with_problem(view: ClusterView, wwid: str, codes: Collection[Code], complaint: str) -> Row:
    """Return the LUN's row, provided that it has one of these problems and that all nodes understand the acceptance."""
    row, lun = view.matrix.rows(MULTIPATH_MAP).get(wwid), view.config.model.alias_or_wwid(wwid)
    if row is None or not any(finding.code in codes for finding in row.findings):
        command = shell_command("pathmesh", "lun", "show", lun)
        raise UsageError(f"LUN {lun} {complaint}", code="nothing-to-accept", hint=f"Run `{command}` to see its problems")
    if view.config.level < DISK_ACCEPTANCES_LEVEL:
        message = f"the cluster is at feature level {view.config.level}, and this command requires level {DISK_ACCEPTANCES_LEVEL}"
        hint = f"Upgrade all nodes, then check the effects with `pathmesh cluster level --raise {DISK_ACCEPTANCES_LEVEL} --dry-run`"
        raise UsageError(message, code="level-too-low", hint=hint)
    return row


def _path_sizes(row: Row, node: str) -> list[int]:
    cell = row.nodes[node].cell
    return [size for size in (cell.read(MapDetail).path_sizes if cell is not None else ()) or () if size > 0]


def _require_one_size(lun: str, sizes: Collection[int], hint: str) -> None:
    if len(sizes) > 1:
        message = (
            f"the paths of LUN {lun} report different sizes: {abbreviate_list([format_precise_size(size) for size in sorted(sizes)], 4)}"
        )
        raise UsageError(message, code="sizes-disagree", hint=hint)


def _values_changed_error(message: str) -> ConflictError:
    return ConflictError(message, code="accept-changed", hint="Repeat the command and check the new values")

"""Comparison of what all nodes report about the disk behind one WWID: its identity and its size. This module does no I/O.

Data stays at risk until a node sees that the risk is over. The last report of a node therefore still counts while its agent or its
multipathd is down.

For a WWID that is known not to be unique, a resize is advised only if the nodes reach the disk through the same target. Otherwise,
different sizes cause `sizes-differ` only for a configured LUN, with the advice to change the WWIDs.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from apply.health.disk_identity import DiskConfirmation, DiskMismatch, compare_disks, normalized
from apply.host.identity.path_identity import parse_path_identity
from store.codes.entry import Code
from store.codes.maps import LUN_SHRUNK, MERGED_LUNS, WRONG_DISK
from store.health.detail import Detail

_MAX_LISTED = 4


class DiskDetail(Detail, frozen=True):
    """The fields of a map's detail that describe its disk; see `apply.cells.multipath_map.MapDetail`."""

    vendor: str = ""
    product: str = ""
    serials: Sequence[str] = []
    vendors: Sequence[str] = []
    products: Sequence[str] = []
    size_bytes: int | None = None
    flags: Sequence[Code] = []
    confirmed_serials: Sequence[str] = []
    confirmed_products: Sequence[str] = []
    accepted_size: int = 0
    wrong_devices: Sequence[str] = []

    def describes_same_disk(self, other: "DiskDetail") -> bool:
        """Return whether both have exactly the same serial numbers and product names."""
        return self.serials == other.serials and self.products == other.products and self.product == other.product


class DiskReport(NamedTuple):
    """One node's report: the disk, and the risks that the node found itself. `current` is false if it cannot see the map now."""

    disk: DiskDetail
    risks: frozenset[Code]
    current: bool


class DiskIdentity(NamedTuple):
    """Everything that a set of nodes reports about the identity of the disk."""

    serials: frozenset[str]
    vendors: frozenset[str]
    products: frozenset[str]


class DiskComparison(NamedTuple):
    """The nodes that each problem concerns.

    `merging` have paths to several disks. `apart` see one disk each, but not the same one. `renamed` differ in the product name only.
    `shrunk` saw the LUN become smaller, or still use the former size although another node has adopted the accepted smaller one.
    `wrong` have a map that leads to a disk with another WWID.
    """

    merging: set[str]
    apart: set[str]
    renamed: set[str]
    shrunk: set[str]
    wrong: set[str]


def compare_reports(reports: Mapping[str, DiskReport], excluded: Collection[str]) -> DiskComparison:
    """Compare the reports of all nodes. The `excluded` nodes are diagnosed on their own and compared with no other node."""
    wrong = {node for node, report in reports.items() if WRONG_DISK in report.risks}
    reports = {node: report for node, report in reports.items() if node not in wrong}  # these nodes describe another disk
    confirmations = _confirmations(reports.values())
    merging = {node for node, report in reports.items() if _is_merging(report, confirmations)}
    compared = {node: report for node, report in reports.items() if node not in excluded and node not in merging}
    current = {node: report for node, report in compared.items() if report.current}
    apart = _mismatched_nodes(compared, DiskMismatch.DISKS, confirmations)
    renamed = set() if apart else _mismatched_nodes(current, DiskMismatch.PRODUCT_NAME, confirmations)
    sizes = {report.disk.size_bytes for report in compared.values()}
    shrunk = {node for node, report in reports.items() if LUN_SHRUNK in report.risks}
    shrunk |= {node for node, report in current.items() if report.disk.accepted_size and report.disk.accepted_size in sizes}
    return DiskComparison(merging, apart, renamed, shrunk, wrong)


def nodes_by_target(paths: Mapping[str, Iterable[str]]) -> list[set[str]]:
    """Return the nodes that reach each target, given the identities of each node's paths to one WWID.

    For a generic WWID, only a common target shows that two nodes see one disk.
    """
    nodes: dict[str, set[str]] = {}
    for node, identities in paths.items():
        for path in map(parse_path_identity, identities):
            if path.has_endpoints:
                nodes.setdefault(path.target.lower(), set()).add(node)
    return list(nodes.values())


def identity_of(disks: Collection[DiskDetail]) -> DiskIdentity:
    """Return the serial numbers and names that any of these reports contains."""
    return DiskIdentity(
        normalized({serial for disk in disks for serial in disk.serials}),
        normalized({vendor for disk in disks for vendor in disk.vendors or [disk.vendor]}),
        normalized({product for disk in disks for product in disk.products or [disk.product]}),
    )


def describe_disks(reports: Mapping[str, DiskReport], nodes: Iterable[str]) -> str:
    """Return which disk each of these nodes sees. One node of each disk comes first, so that the difference is always shown."""
    descriptions = {node: _describe(reports[node].disk) for node in sorted(nodes)}
    first_nodes = {text: node for node, text in reversed(descriptions.items())}.values()
    named = sorted(sorted(descriptions, key=lambda node: node not in first_nodes)[:_MAX_LISTED])
    return "; ".join(f"{node} {descriptions[node]}" for node in named)


def _confirmations(reports: Collection[DiskReport]) -> set[DiskConfirmation]:
    """Return the confirmations in force. An unreachable node may have missed a withdrawal, so current reports take precedence."""
    disks = [report.disk for report in reports if report.current] or [report.disk for report in reports]
    return {DiskConfirmation(frozenset(disk.confirmed_serials), frozenset(disk.confirmed_products)) for disk in disks}


def _is_merging(report: DiskReport, confirmations: Collection[DiskConfirmation]) -> bool:
    flagged = MERGED_LUNS in report.risks
    if report.current:
        return flagged or (len(report.disk.serials) > 1 and compare_disks(*identity_of([report.disk]), confirmations) is DiskMismatch.DISKS)
    if not flagged:
        return False
    identity = identity_of([report.disk])
    confirmed_since = any(identity.serials <= entry.serials and identity.products <= entry.products for entry in confirmations)
    return not (identity.serials and confirmed_since)


def _mismatched_nodes(reports: Mapping[str, DiskReport], mismatch: DiskMismatch, confirmations: Collection[DiskConfirmation]) -> set[str]:
    """Return the nodes that take part in the comparison, if it ends with this kind of mismatch."""
    disks = [report.disk for report in reports.values()]
    if all(disk.describes_same_disk(disks[0]) for disk in disks) or compare_disks(*identity_of(disks), confirmations) is not mismatch:
        return set()
    return {node for node, report in reports.items() if _describe(report.disk)}


def _describe(disk: DiskDetail) -> str:
    serials = ", ".join(sorted(normalized(disk.serials)))
    return " ".join(f"{disk.vendor} {disk.product} {'serial number' if serials else ''} {serials}".split())

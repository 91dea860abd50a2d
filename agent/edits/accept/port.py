"""Retirement of array ports: all nodes permanently stop expecting the paths to them, for all LUNs.

The result is one ordinary acceptance per node and LUN. It is computed from the nodes' cells,
because each node's baselines are local.
"""

import hashlib
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import msgspec

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.san.ports import path_ends
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.adapter import acceptance_batches
from agent.edits.accept.paths import NodePaths, path_acceptance
from agent.edits.writer import EditWriter
from apply.cells.multipath_map import MapDetail
from apply.health.adapter_replacement import Replacement, block_if_hiding_problems
from apply.health.classify import USABLE
from store.errors import ConflictError, UsageError, abbreviate_list
from store.health.cells import NODE_FACTS, CellView
from store.health.matrix import CellState, Freshness
from store.replica.clocks import Dot
from store.threads import run_in_thread


class LunChange(NamedTuple):
    """The paths of one LUN on one node that stay expected, and those that do not. With an `obstacle`, nothing is changed."""

    node: str
    wwid: str
    paths: NodePaths
    obstacle: str


class ForgottenPorts(NamedTuple):
    """The affected LUNs, the nodes whose paths are unknown, a digest of the accepted changes (`shown`), and their edits."""

    luns: list[LunChange]
    unknown_nodes: list[str]
    shown: str
    edits: list[Dot]


async def forget_ports(
    view: ClusterView, writer: EditWriter, ports: Collection[str], *, reason: str, shown: str | None, dry_run: bool
) -> ForgottenPorts:
    """Stop expecting the paths to these array ports on every node whose paths are known.

    Raises UsageError `cell-unknown` if no node's paths are known, and `port-in-use` if a path to one of the ports works. Raises
    ConflictError `accept-changed` if the changes do not match the digest `shown`.
    """
    freshness = view.freshness_by_node()
    reported = {node: {wwid: cell for kind in KINDS_WITH_PATHS for wwid, cell in view.cells_of(node, kind).items()} for node in freshness}
    fresh = {node: cells for node, cells in reported.items() if freshness[node] is Freshness.FRESH}
    known = {
        node: cells
        for node, cells in fresh.items()
        if view.cell(node, NODE_FACTS, "node") is not None and all(cell.state != CellState.UNKNOWN for cell in cells.values())
    }
    if not known:
        raise UsageError("the current paths of all nodes are unknown", code="cell-unknown", hint="Run `pathmesh status` to find the cause")

    def plan() -> list[LunChange]:
        for node in sorted(fresh.keys() - known.keys()):  # such a node is left unchanged, but its other LUNs can prove that a port works
            for cell in fresh[node].values():
                if cell.state != CellState.UNKNOWN:
                    _require_unused(node, cell.read(MapDetail), ports)
        return plan_changes(known, frozenset(ports))

    luns = await run_in_thread(plan)
    accepted = [lun for lun in luns if not lun.obstacle]
    digest = hashlib.sha256(msgspec.json.encode(accepted)).hexdigest()
    if shown not in (None, digest):
        hint = "Repeat the command and check the paths"
        raise ConflictError("the paths have changed since they were shown", code="accept-changed", hint=hint)
    reason = reason or f"retired {abbreviate_list(sorted(ports), 4)}"
    changes = dict(path_acceptance(view, lun.node, lun.wwid, lun.paths.kept, reason) for lun in accepted)
    edits = [await writer.record(part, reason=reason, dry_run=dry_run) for part in acceptance_batches(changes)]
    return ForgottenPorts(luns, sorted(reported.keys() - known.keys()), digest, [dot for dot in edits if dot is not None])


def plan_changes(cells: Mapping[str, Mapping[str, CellView]], ports: frozenset[str]) -> list[LunChange]:
    """Return the change for each LUN that expects a path to one of the ports. `cells` are by node and WWID."""
    changes = []
    for wwid in sorted({wwid for by_wwid in cells.values() for wwid in by_wwid}):
        details = {node: cells[node][wwid].read(MapDetail) for node in sorted(cells) if wwid in cells[node]}
        counts = {node: sum(_array_port(path.id) not in ports for path in detail.path_list) for node, detail in details.items()}
        for node, detail in details.items():
            _require_unused(node, detail, ports)
            peers = [count for peer, count in counts.items() if peer != node and count]
            if change := _lun_change(node, cells[node][wwid], detail, ports, peers):
                changes.append(change)
    return sorted(changes)


def _require_unused(node: str, detail: MapDetail, ports: Collection[str]) -> None:
    for name in detail.path_ids(*USABLE):
        if (port := _array_port(name)) in ports:
            hint = "Disconnect the port first. To check whether that is safe, use `pathmesh san ok-to-stop`"
            raise UsageError(f"{node} still has a working path to {port}", code="port-in-use", hint=hint)


def _lun_change(node: str, cell: CellView, detail: MapDetail, ports: Collection[str], peers: Sequence[int]) -> LunChange | None:
    """Return what the retirement changes for one LUN on one node, or None. `peers` are the other nodes' remaining path counts."""
    gone = sorted(name for name in {*detail.baseline, *detail.missing_paths} if _array_port(name) in ports)
    if not gone:
        return None
    usable = detail.path_ids(*USABLE)
    kept = sorted({*detail.baseline, *usable}.difference(gone))
    # An acceptance covers more than the lost paths, so it must not be written while it would hide another problem.
    obstacle = block_if_hiding_problems(Replacement(gone, [], kept, _obstacle(detail, ports)), cell.reasons, peers).obstacle
    source = detail.paths["expected_source"]
    failing = tuple(path.id for path in detail.path_list if path.id in kept and path.cls not in USABLE)
    expected = detail.paths["expected"] or 0
    paths = NodePaths(tuple(kept), tuple(gone), failing, expected, source in ("configured", "defaults"), source == "proxmox")
    return LunChange(node, cell.id, paths, obstacle)


def _obstacle(detail: MapDetail, ports: Collection[str]) -> str:
    """Return why the LUN must keep expecting its paths to the ports, or an empty string."""
    if not detail.path_ids(*USABLE):
        return "no usable path is left. Restore another path first"
    if any(_array_port(path.id) in ports for path in detail.path_list):
        return "the failed paths to the port still exist. Remove their devices, or log out of the portal"
    if detail.paths["visible"] > len(detail.path_list):
        return "the node does not list all of the LUN's paths. Use `pathmesh lun accept`"
    if detail.acked is not None and detail.acked.expires:
        return "a temporary acceptance is in effect, and it would become permanent. Repeat the command after it has expired"
    if portals := [name for name in detail.missing_paths if name not in detail.baseline]:
        if all(_array_port(name) in ports for name in portals):
            return "a storage lists the port as a portal. Remove it from the storage's `portals` first"
        return "the LUN has no path to a configured portal, and that path would no longer be expected. Restore the path first"
    return ""


def _array_port(name: str) -> str:
    return path_ends(name)[1]

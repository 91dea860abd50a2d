"""The paths that an acceptance gives up, for each LUN on each node.

The guards of `pathmesh lun accept` apply first. In addition, only the lost paths of the accepted problem are given up. All other paths
that are lost or failed stay expected.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.outages import Link
from agent.cluster.diagnosis.removed_paths import LOSS_CODES, dead_array_ports, forget_command, is_on_links, unusable_paths
from agent.cluster.san.faults.direct_paths import unplugged_ports
from agent.cluster.san.graph import San
from agent.cluster.san.ports import path_ends
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.namespaces import namespace_losses
from agent.edits.accept.paths import ENDED_BY_ACCEPTING, NodePaths, cell_with_paths, plan_paths
from agent.features.accept.targets import PathTarget, refusal
from agent.features.audit.san.setups import PATH_COUNT_CODES
from apply.cells.multipath_map import MapDetail, MapMeasures
from store.codes.entry import Code
from store.codes.finding import Finding
from store.codes.maps import NO_OPTIMIZED, RECOVERING
from store.errors import UsageError, abbreviate_list
from store.health.cells import NVME_SUBSYSTEM, CellView
from store.health.detail import read_detail
from store.shell import shell_command

_LUNS_PER_STEP = 50
"""How many LUNs are planned before the event loop runs again. With 16 nodes, that takes some tens of milliseconds."""


class PathChange(NamedTuple):
    """The acceptance of one LUN or subsystem on one node. `codes` are the warnings that it ends."""

    node: str
    name: str
    paths: NodePaths
    codes: frozenset[Code]


class _Wanted(NamedTuple):
    """The findings of one LUN on one node, and the links of their problems. None stands for all links."""

    codes: set[Code]
    links: list[Collection[Link] | None]

    def covers(self, node: str, path: str) -> bool:
        return any(links is None or is_on_links(links, node, path) for links in self.links)


async def plan_path_changes(view: ClusterView, evidence: Evidence, targets: Iterable[PathTarget], *, expires: bool) -> list[PathChange]:
    """Return the acceptances that end these findings. Raises the errors of `plan_paths`, and UsageError `cannot-accept`."""
    wanted: dict[str, dict[str, _Wanted]] = defaultdict(dict)
    for target in targets:
        for item in target.findings:
            for node in item.nodes:
                entry = wanted[item.wwid].setdefault(node, _Wanted(set(), []))
                entry.codes.add(item.code)
                entry.links.append(target.links)
    changes = []
    for index, (name, by_node) in enumerate(sorted(wanted.items())):
        if index and not index % _LUNS_PER_STEP:
            await asyncio.sleep(0)
        for node, paths in plan_paths(view, name, sorted(by_node)).paths.items():
            changes.append(_change(view, evidence, node, name, paths, by_node[node], expires=expires))
    _require_same_answers(view, evidence, changes)
    return changes


def _change(view: ClusterView, evidence: Evidence, node: str, name: str, paths: NodePaths, wanted: _Wanted, *, expires: bool) -> PathChange:
    cell, place = cell_with_paths(view, node, name), f"{evidence.name_of(name)} on {node}"
    detail = cell.read(MapDetail)
    if failed := [path for path in unusable_paths(detail) if wanted.covers(node, path)]:
        raise _failed_path_error(node, place, cell, failed, evidence)
    if not paths.kept:
        raise refusal(f"{place} has no path left", "Run `pathmesh status` to see the error")
    is_loss = not LOSS_CODES.isdisjoint(wanted.codes)
    given_up = tuple(path for path in paths.given_up if is_loss and wanted.covers(node, path))
    if not given_up and (is_loss or RECOVERING in cell.reasons):
        raise refusal(f"the paths of {place} have just changed", "Wait a minute, then run `pathmesh status` again")
    still_lost = tuple(path for path in paths.given_up if path not in given_up)
    if not set(still_lost) <= set(detail.baseline):  # a stored acceptance has no form for a path that has never existed
        message = f"{place} also has no path to a configured portal, and that path would no longer be expected"
        raise refusal(message, "Restore that path first, or accept both problems in one command")
    if detail.acked is not None and detail.acked.expires and not expires:
        command = shell_command("pathmesh", "lun", "accept", evidence.aliases.get(name, name), "--node", node)
        message = f"a temporary acceptance is in effect for {place}, and it would become permanent"
        raise refusal(message, f"Choose when the new acceptance expires. To accept all current paths permanently, run `{command}`")
    codes = {code for code in (*cell.reasons, *detail.flags, *wanted.codes) if code in ENDED_BY_ACCEPTING}
    codes |= wanted.codes & (LOSS_CODES | PATH_COUNT_CODES)
    if NO_OPTIMIZED not in wanted.codes or still_lost or paths.failing:  # the optimized paths may be those of another problem
        codes.discard(NO_OPTIMIZED)
    kept = paths._replace(kept=(*paths.kept, *still_lost), given_up=given_up, failing=(*paths.failing, *still_lost))
    return PathChange(node, name, kept, frozenset(codes))


def _failed_path_error(node: str, place: str, cell: CellView, failed: Sequence[str], evidence: Evidence) -> UsageError:
    device = read_detail(cell.measures, MapMeasures).devs.get(failed[0], "")
    removal = "remove their devices"
    if device and cell.kind == NVME_SUBSYSTEM:
        removal = f"disconnect each of them, as in `{shell_command('nvme', 'disconnect', '--device', device)}`"
    elif device:
        removal = f"remove each device, as in `echo 1 > {shell_command(f'/sys/block/{device}/device/delete')}`"
    listing = shell_command("pathmesh", "node", "maps", node)
    hint = (
        f"Repair the paths. If they were disconnected on purpose, run `{listing}` on {node} to check which devices have failed, and "
        f"{removal} on {node}. Then accept the problem that `pathmesh status` shows"
    )
    return refusal(f"{place} has a failed path that still exists: {evidence.label_paths(abbreviate_list(failed, 2))}", hint)


def _require_same_answers(view: ClusterView, evidence: Evidence, changes: Iterable[PathChange]) -> None:
    """Refuse to give up paths from which `san ok-to-stop` learns that another part or path cannot be relied on."""
    lost = {(change.node, path) for change in changes for path in change.paths.given_up}
    lost = set({(node, path_ends(path)): (node, path) for node, path in sorted(lost)}.values())  # one path for each link
    if not lost:
        return
    san = view.san()
    for name, part in view.san_outages.parts_in_maintenance().items():
        if any(is_on_links(part.links, node, path) for node, path in lost):
            command = shell_command("pathmesh", "san", "maintenance", name, "off")
            raise refusal(f"the lost paths lead through {part.title}, which is in maintenance", f"When the work is done, run `{command}`")
    if dead := dead_array_ports(evidence.rows, (path_ends(path)[1] for _, path in lost)):
        names = abbreviate_list([san.port_name(port) for port in dead], 4)
        message = f"no node has a working path to array port {names}, so accepting the paths would forget the port"
        if not unplugged_ports(san).isdisjoint((node, path_ends(path)[0]) for node, path in lost):
            raise refusal(
                message, "Restore the link of the host port. If it was removed permanently, use `pathmesh lun accept` for each LUN"
            )
        raise refusal(message, f"Restore the port. If it was removed permanently, run `{forget_command(dead)}`")
    for node, path in sorted(lost):
        if may_be_in_use(san, node, path):
            message = f"a port of another path of {node} is unknown, so that path may use the link that is down"
            raise refusal(message, "Check the paths on the host. If they are correct, use `pathmesh lun accept` for each LUN")


def may_be_in_use(san: San, node: str, path: str) -> bool:
    """Return whether a link with an unknown end, which is not known to be down, may be the link of this lost path."""
    host_port, array_port = path_ends(path)
    for link, status in san.links.items():
        is_partial = link.node == node and not (link.host_port and link.array_port) and link[1:] != (host_port, array_port)
        if is_partial and not status.paths_down and link.host_port in ("", host_port) and link.array_port in ("", array_port):
            return True
    return False


def plan_namespace_paths(view: ClusterView, findings: Iterable[Finding]) -> dict[tuple[str, str], list[str]]:
    """Return the lost paths of namespaces by node and NQN. A lost namespace is an error, and is not among them."""
    paths = {}
    for item in findings:
        losses = namespace_losses(view, item.wwid, item.nodes)
        for node in item.nodes:
            paths[node, item.wwid] = [entry for entry in losses[node].entries if " " in entry] if node in losses else []
            if not paths[node, item.wwid]:
                raise refusal(f"a path of a namespace on {node} still exists, but does not work: {item.message}", item.instructions())
    return paths

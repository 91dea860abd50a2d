"""Acceptance of a LUN's current paths as its expected paths."""

import time
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.edits.writer import EditWriter
from apply.cells.multipath_map import MapDetail
from apply.config.lun_names import WwidDigits
from apply.health.collect import NON_OPTIMIZED
from apply.health.identify_paths import is_stable_identity, single_failure_domain
from store.codes.maps import FEWER_THAN_PEERS, MAP_VANISHED, MORE_THAN_PEERS, NO_OPTIMIZED, UNLIKE_PEER
from store.errors import ConflictError, UsageError, abbreviate_list
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, CellView
from store.health.matrix import Freshness
from store.replica.clocks import Dot
from store.shell import shell_command

_USABLE = frozenset({"active", "standby", "marginal"})
ENDED_BY_ACCEPTING = frozenset({NO_OPTIMIZED, FEWER_THAN_PEERS, MORE_THAN_PEERS, UNLIKE_PEER, MAP_VANISHED})
"""Warnings that a new acceptance ends, even if it names the same paths as the previous one."""
_HIDES_FAILURE_HINT = "Repair the paths or disable the LUN. Accepting these paths would hide a failure"


class NodePaths(NamedTuple):
    """The path identities of one node: those that remain expected (`kept`) and those that no longer are (`given_up`)."""

    kept: tuple[str, ...]
    given_up: tuple[str, ...]
    failing: tuple[str, ...] = ()
    """The kept paths that are not usable."""
    expected: int = 0
    """The number of paths expected so far. The expectation may be only a number, without path identities."""
    configured: bool = False
    """Whether the number comes from the `expected-paths` option, which an acceptance does not override."""
    from_proxmox: bool = False
    """Whether the number comes from Proxmox VE's `paths-expected`, which an acceptance does not override either."""

    def warning(self, lun: str) -> str:
        """Return a warning if the remaining paths pose a risk, or an empty string."""
        usable, warnings = [path for path in self.kept if path not in self.failing], []
        before = max(self.expected, len(self.kept) + len(self.given_up))
        if len(usable) == 1:
            warnings.append("only one usable path remains, so the LUN has no redundancy on this node")
        elif before > len(self.kept) and usable:
            shared = ", all through one port" if single_failure_domain(usable) else ""
            warnings.append(f"only {len(usable)} of {before} paths remain usable{shared}")
        if self.failing:
            warnings.append(f"paths that are present but not usable remain expected: {abbreviate_list(self.failing, 3)}")
        if self.configured and 0 < len(self.kept) < self.expected:
            command = shell_command("pathmesh", "lun", "set", lun, f"expected-paths={len(self.kept)}")
            warnings.append(f"expected-paths still requires {self.expected} paths (to lower it on all nodes, run `{command}`)")
        if self.from_proxmox and 0 < len(self.kept) < self.expected:
            warnings.append(f"Proxmox VE still expects {self.expected} paths (to lower that, edit the LUN's multipath entry there)")
        return "; ".join(warnings)


class AcceptedPaths(NamedTuple):
    """The accepted paths by node, the skipped nodes with a reason code, and the edit (None if no edit was made).

    `still_expected` lists the nodes that have no path left but should still have the LUN. The LUN remains missing on those nodes.
    """

    paths: dict[str, NodePaths]
    left_out: dict[str, str]
    edit: Dot | None
    still_expected: frozenset[str] = frozenset()


async def accept_paths(
    view: ClusterView,
    writer: EditWriter,
    wwid: str,
    nodes: Sequence[str] | None,
    *,
    by: str,
    reason: str,
    expires_seconds: int | None,
    dry_run: bool,
    shown: Mapping[str, Sequence[str]] | None = None,
) -> AcceptedPaths:
    """Make the current paths, usable or not, the expected paths on `nodes`, or on all nodes that report the LUN.

    A native NVMe subsystem is identified by its NQN. `by` is the node that received the request. `shown` contains the paths that
    the user was shown for each node: either exactly these are accepted, or nothing is.

    Without `nodes`, a node is skipped if its state is unknown or it sees no path. The loss of a whole LUN is accepted only on nodes
    that the user names explicitly, or on which its unconfigured map has vanished.

    Raises UsageError `not-found` or `cell-unknown` if there is nothing to accept, and `nothing-usable` if a node sees paths but
    cannot use any. Raises ConflictError `accept-changed` if the paths differ from `shown`.
    """
    absent = nodes_without(view, wwid, nodes)
    others = None if nodes is None else [name for name in nodes if name not in absent]
    plan = AcceptedPaths({}, {}, None) if absent and not others else plan_paths(view, wwid, others)
    cells = {name: cell_with_paths(view, name, wwid) for name in plan.paths}
    plan = plan._replace(paths=plan.paths | dict.fromkeys(absent, NodePaths((), ())))
    accepted, lun = plan.paths, display_names(view).short(wwid)
    problems = {name: {*cell.reasons, *cell.read(MapDetail).flags} for name, cell in cells.items()}
    _require_as_shown(lun, {name: paths.kept for name, paths in accepted.items()}, shown)
    expiry = expiry_fields(expires_seconds)
    changes = {
        f"ack/{name}/{wwid}": {"paths": "\n".join(paths.kept), "reason": reason, "by": by, **expiry} for name, paths in accepted.items()
    }
    acks = view.config.acks
    for name in accepted:
        key = f"ack/{name}/{wwid}"
        if NO_OPTIMIZED in problems.get(name, ()) or (key in acks and NON_OPTIMIZED in acks[key][1]):  # accepting again must not undo it
            changes[key][NON_OPTIMIZED] = "yes"
    unchanged = all(key in acks and acks[key][1] == value for key, value in changes.items())
    unchanged = unchanged and all(map(ENDED_BY_ACCEPTING.isdisjoint, problems.values()))
    unchanged = unchanged and not any(wwid in view.remembered(name).absent_luns for name in accepted)  # only a new edit ends that
    if unchanged and not any(paths.given_up for paths in accepted.values()):  # paths may have been learned and lost since
        return plan
    edit = await writer.record(changes, reason=reason or f"accepted the paths of {wwid}", dry_run=dry_run)
    return plan._replace(edit=edit)


def nodes_without(view: ClusterView, wwid: str, nodes: Sequence[str] | None) -> list[str]:
    """Return those of the named nodes that came back without a LUN, and have no cell for it."""
    absent = [name for name in nodes or () if wwid in view.remembered(name).absent_luns]
    return [name for name in absent if view.cell(name, MULTIPATH_MAP, wwid) is None and wwid not in view.namespaces(name)]


def plan_paths(view: ClusterView, wwid: str, nodes: Sequence[str] | None) -> AcceptedPaths:
    """Return what `accept_paths` would accept, or raise its errors. Nothing is written."""
    row = view.matrix.row_with_paths(wwid)
    if row is None:
        suggestion = WwidDigits(view.config.model.luns).contained_in(wwid)
        hint = f"Did you mean {suggestion}?" if suggestion else "Run `pathmesh lun ls` to list the configured LUNs"
        raise UsageError(f"LUN {wwid} is not configured and has no map, so it has no expected paths", code="not-found", hint=hint)
    lun, freshness = display_names(view).short(wwid), view.freshness_by_node()
    accepted: dict[str, NodePaths] = {}
    left_out: dict[str, str] = {}
    for name in sorted(row.nodes) if nodes is None else nodes:
        if name not in row.nodes:
            raise UsageError(f"{name} does not report LUN {lun}", code="not-found")
        cell = view.cell(name, row.kind, wwid)
        if freshness.get(name) is not Freshness.FRESH or cell is None or cell.state == "unknown":
            if nodes is not None:
                raise UsageError(
                    f"cannot accept the paths of LUN {lun} on {name}, because its status on that node is unknown", code="cell-unknown"
                )
            left_out[name] = "cell-unknown"
            continue
        node_paths = paths_to_accept(name, lun, cell)
        if node_paths.kept or nodes is not None or MAP_VANISHED in cell.reasons:
            accepted[name] = node_paths
        else:
            left_out[name] = "no-paths"
    if not accepted:
        raise _nothing_to_accept_error(lun, view.config.command_name(wwid), left_out)
    expected = view.config.expected.get(wwid)
    still_expected = frozenset(
        name for name, paths in accepted.items() if not paths.kept and expected is not None and name in expected.nodes
    )
    return AcceptedPaths(accepted, left_out, None, still_expected)


def cell_with_paths(view: ClusterView, node: str, name: str) -> CellView:
    """Return a node's report of a LUN or an NVMe subsystem. Raises UsageError `cell-unknown` if it has none."""
    cell = view.cell(node, NVME_SUBSYSTEM, name) or view.cell(node, MULTIPATH_MAP, name)
    if cell is None:
        raise UsageError(f"{node} no longer reports {name}", code="cell-unknown", hint="Repeat the command")
    return cell


def path_acceptance(
    view: ClusterView,
    node: str,
    name: str,
    kept: Sequence[str],
    reason: str,
    expires_seconds: int | None = None,
    *,
    non_optimized: bool = False,
) -> tuple[str, dict[str, str]]:
    """Return the key and the value that make a node expect exactly the `kept` paths of a LUN or a subsystem.

    An earlier permanent acceptance of non-optimized paths stays in effect.
    """
    key = f"ack/{node}/{name}"
    value = {"paths": "\n".join(kept), "reason": reason, "by": view.own_name, **expiry_fields(expires_seconds)}
    earlier = view.config.acks[key][1] if key in view.config.acks else {}
    if non_optimized or (NON_OPTIMIZED in earlier and not earlier.get("expires")):
        value[NON_OPTIMIZED] = "yes"
    return key, value


def expiry_fields(seconds: int | None) -> dict[str, str]:
    """Return the stored fields of an acceptance that expires after `seconds`, or never."""
    now = round(time.time())
    return {"expires": ""} if seconds is None else {"since": str(now), "expires": str(now + seconds)}


def paths_to_accept(node: str, lun: str, cell: CellView) -> NodePaths:
    """Return the paths to keep and to stop expecting on one node. Raises UsageError if a path is blocked, or no visible one is usable."""
    detail = cell.read(MapDetail)
    if detail.blocked_paths:
        message = f"a path of LUN {lun} is blocked on {node}, so it is not known which paths remain"
        raise UsageError(message, code="cell-unknown", hint="Try again when the path has returned or failed")
    classes = {path.id: path.cls for path in detail.path_list if path.id}
    usable = [path for path, path_class in classes.items() if path_class in _USABLE]
    visible = max(len(classes), detail.paths["visible"])
    if visible and not usable:
        raise UsageError(f"LUN {lun} has no usable path on {node} ({visible} visible)", code="nothing-usable", hint=_HIDES_FAILURE_HINT)
    failing = tuple(path for path in classes if path not in usable and (path in detail.baseline or is_stable_identity(path)))
    unlisted = sorted({*detail.baseline} - {*classes, *detail.missing_paths}) if visible > len(classes) else ()
    given_up = tuple(sorted({*detail.missing_paths} - {*classes}))
    configured = detail.paths["expected_source"] in ("configured", "defaults")
    from_proxmox = detail.paths["expected_source"] == "proxmox"
    return NodePaths((*usable, *failing, *unlisted), given_up, failing, detail.paths["expected"] or 0, configured, from_proxmox)


def _nothing_to_accept_error(lun: str, command_name: str, left_out: Mapping[str, str]) -> UsageError:
    gone = [name for name, code in left_out.items() if code == "no-paths"]
    if not gone:
        command = shell_command("pathmesh", "lun", "show", command_name)
        return UsageError(f"the status of LUN {lun} is unknown on all nodes", code="cell-unknown", hint=f"Run `{command}` for details")
    hint = f"{lost_lun_hint(command_name)}. To stop expecting its paths on a single node, specify that node"
    return UsageError(f"no node sees a path of LUN {lun}", code="nothing-usable", hint=hint)


def lost_lun_hint(lun: str, *, is_reached: bool = False) -> str:
    """Return a hint for a LUN that will not come back, for cases in which accepting its paths does not clear the problem."""
    if is_reached:
        return "Other nodes still reach the LUN. If only they need it, list them in its option `nodes`"
    command = shell_command("pathmesh", "lun", "rm", lun)
    return f"If the LUN was removed permanently, run `{command}`. If only some nodes need it, list them in its option `nodes`"


def _require_as_shown(lun: str, current: Mapping[str, Sequence[str]], shown: Mapping[str, Sequence[str]] | None) -> None:
    """Raise ConflictError `accept-changed` if the paths differ from those that were shown. Their order does not matter."""
    if shown is None:
        return
    for name in sorted({*current, *shown}):
        if name not in current or name not in shown or {*current[name]} != {*shown[name]}:
            message = f"the paths of LUN {lun} on {name} have changed since they were shown"
            raise ConflictError(message, code="accept-changed", hint="Check the current paths, then accept them again")

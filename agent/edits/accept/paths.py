"""Accepting the paths that a LUN has now as those that it is expected to have."""

import time
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from agent.edits.writer import Writer
from agent.view.cluster_view import Picture
from apply.cells.multipath_map import MapDetail
from apply.config.wwid_digits import WwidDigits
from apply.health.collect import NON_OPTIMIZED
from apply.health.identify_paths import is_lasting, single_failure_domain
from store.codes.maps import FEWER_THAN_PEERS, MORE_THAN_PEERS, NO_OPTIMIZED, UNLIKE_PEER
from store.errors import ConflictError, UsageError, listed
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, CellView
from store.health.matrix import Reporter
from store.replica.clocks import Dot

_USABLE = frozenset({"active", "standby", "marginal"})
_ENDED_BY_ACCEPTING = frozenset({NO_OPTIMIZED, FEWER_THAN_PEERS, MORE_THAN_PEERS, UNLIKE_PEER})
"""Warnings that a new acceptance ends, even if it names the same paths as the previous one."""
_HIDES = "that would hide a failure; repair the paths or disable the LUN"


class Paths(NamedTuple):
    """A node's paths by their identities: those that stay expected, and those that nobody waits for any longer."""

    kept: tuple[str, ...]
    given_up: tuple[str, ...]
    failing: tuple[str, ...] = ()
    """Those of the kept ones that are not usable."""
    expected: int = 0
    """How many were expected so far; a number alone names no path."""
    configured: bool = False
    """Whether `expected-paths` says so: no acceptance changes that."""

    def warning(self, wwid: str) -> str:
        """What is left, where that is a risk; else empty."""
        usable, said = [path for path in self.kept if path not in self.failing], []
        before = max(self.expected, len(self.kept) + len(self.given_up))
        if len(usable) == 1:
            said.append("one path left: if it fails, the LUN is down there")
        elif before > len(self.kept) and usable:
            shared = ", all through one port" if single_failure_domain(usable) else ""
            said.append(f"{len(usable)} usable paths are left of {before}{shared}")
        if self.failing:
            said.append(f"there but not usable, and still expected: {listed(self.failing, 3)}")
        if self.configured and 0 < len(self.kept) < self.expected:
            command = f"pathmesh lun set {wwid} expected-paths={len(self.kept)}"
            said.append(f"{self.expected} stay expected, as expected-paths says: `{command}` lowers that on all nodes")
        return "; ".join(said)


class AcceptedPaths(NamedTuple):
    """The paths by node, the nodes that were left out with the reason's code, and the edit that says so (None if none is made).

    `still_expected` are those of which no path is left, and that should have the LUN all the same: there it stays missing.
    """

    paths: dict[str, Paths]
    left_out: dict[str, str]
    edit: Dot | None
    still_expected: frozenset[str] = frozenset()


async def accept(
    picture: Picture,
    writer: Writer,
    wwid: str,
    nodes: Sequence[str] | None,
    *,
    by: str,
    reason: str,
    expires_seconds: int | None,
    dry_run: bool,
    shown: Mapping[str, Sequence[str]] | None = None,
) -> AcceptedPaths:
    """Make the paths that are there now, usable or not, the expected ones, on these nodes or on all that carry the LUN.

    A native NVMe subsystem is accepted by its NQN. `by` is the node that was asked. `shown` are the paths by node that whoever accepts was
    shown: exactly these are accepted or nothing. Without `nodes`, those whose state is not known or that see no path at all are left out:
    that a LUN is gone from a node is accepted only there where somebody asked for it by the node's name.

    UsageError `not-found` or `cell-unknown` if there is nothing to accept, `nothing-usable` if a node sees paths and can use none of them;
    ConflictError `accept-changed` if it is not what was shown.
    """
    kind = NVME_SUBSYSTEM if wwid in picture.rows(NVME_SUBSYSTEM) else MULTIPATH_MAP
    row = picture.rows(kind).get(wwid)
    if row is None or (kind == MULTIPATH_MAP and wwid not in picture.config.model.luns):
        meant = WwidDigits(picture.config.model.luns).contained_in(wwid)
        hint = f"did you mean {meant}?" if meant else "see `pathmesh lun ls`"
        raise UsageError(f"LUN {wwid} is not on the allow-list: nothing is expected of it", code="not-found", hint=hint)
    reporters = picture.reporters()
    accepted: dict[str, Paths] = {}
    left_out: dict[str, str] = {}
    problems: dict[str, set[str]] = {}
    for name in sorted(row.nodes) if nodes is None else nodes:
        if name not in row.nodes:
            raise UsageError(f"{name} does not report LUN {wwid}", code="not-found")
        cell = picture.cell(name, kind, wwid)
        if reporters.get(name) is not Reporter.FRESH or cell is None or cell.state == "unknown":
            if nodes is not None:
                raise UsageError(f"{name}: the state of LUN {wwid} is unknown now, so its paths cannot be accepted", code="cell-unknown")
            left_out[name] = "cell-unknown"
            continue
        found = _paths(name, wwid, cell)
        if found.kept or nodes is not None:
            accepted[name] = found
            problems[name] = {*cell.reasons, *cell.read(MapDetail).flags}
        else:
            left_out[name] = "no-paths"
    if not accepted:
        raise _nothing(wwid, left_out)
    expected = picture.config.expected.get(wwid)
    still = frozenset(name for name, paths in accepted.items() if not paths.kept and expected is not None and name in expected.nodes)
    _as_shown(wwid, {name: paths.kept for name, paths in accepted.items()}, shown)
    now = round(time.time())
    term = {"expires": ""} if expires_seconds is None else {"since": str(now), "expires": str(now + expires_seconds)}
    changes = {
        f"ack/{name}/{wwid}": {"paths": "\n".join(paths.kept), "reason": reason, "by": by, **term} for name, paths in accepted.items()
    }
    acks = picture.config.acks
    for name in accepted:
        key = f"ack/{name}/{wwid}"
        if NO_OPTIMIZED in problems[name] or (key in acks and NON_OPTIMIZED in acks[key][1]):  # accepting again must not undo it
            changes[key][NON_OPTIMIZED] = "yes"
    same = all(key in acks and acks[key][1] == value for key, value in changes.items())
    same = same and all(map(_ENDED_BY_ACCEPTING.isdisjoint, problems.values()))
    if same and not any(paths.given_up for paths in accepted.values()):  # paths may have been learned and lost since
        return AcceptedPaths(accepted, left_out, None, still)
    edit = await writer.record(changes, reason=reason or f"accepted the paths of {wwid}", dry_run=dry_run)
    return AcceptedPaths(accepted, left_out, edit, still)


def _paths(node: str, wwid: str, cell: CellView) -> Paths:
    """What accepting means on one node. UsageError `nothing-usable` if there are paths and none of them can be used."""
    detail = cell.read(MapDetail)
    classes = {path.id: path.cls for path in detail.path_list if path.id}
    usable = [path for path, found in classes.items() if found in _USABLE]
    visible = max(len(classes), detail.paths["visible"])
    if visible and not usable:
        raise UsageError(f"{node}: no path of LUN {wwid} is usable, of {visible} that are visible", code="nothing-usable", hint=_HIDES)
    failing = tuple(path for path in classes if path not in usable and (path in detail.baseline or is_lasting(path)))
    unlisted = sorted({*detail.baseline} - {*classes, *detail.missing_paths}) if visible > len(classes) else ()
    given_up = tuple(sorted({*detail.missing_paths} - {*classes}))
    configured = detail.paths["expected_source"] in ("configured", "defaults")
    return Paths((*usable, *failing, *unlisted), given_up, failing, detail.paths["expected"] or 0, configured)


def _nothing(wwid: str, left_out: Mapping[str, str]) -> UsageError:
    gone = [name for name, code in left_out.items() if code == "no-paths"]
    if not gone:
        return UsageError(f"no node's state of LUN {wwid} is known now", code="cell-unknown", hint=f"see `pathmesh lun show {wwid}`")
    hint = f"{no_more(wwid)}; to give up its paths on one node alone, name the node"
    return UsageError(f"no node sees a path of LUN {wwid}", code="nothing-usable", hint=hint)


def no_more(wwid: str) -> str:
    """What ends the wait for a LUN that does not come back, where accepting paths does not."""
    return f"If the LUN is gone permanently, run `pathmesh lun rm {wwid}`. If only some nodes need it, list them in its option `nodes`"


def _as_shown(wwid: str, now: Mapping[str, Sequence[str]], shown: Mapping[str, Sequence[str]] | None) -> None:
    """ConflictError `accept-changed` if the paths are not those that were shown, in whatever order."""
    if shown is None:
        return
    for name in sorted({*now, *shown}):
        if name not in now or name not in shown or {*now[name]} != {*shown[name]}:
            message = f"{name}: the paths of LUN {wwid} are others now than those that were shown"
            raise ConflictError(message, code="accept-changed", hint="look again, then accept what is there")

"""Accepting a replaced adapter: one acceptance for each LUN of this node that has new paths in place of those through the old one."""

import asyncio
import hashlib
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

import msgspec

from agent.diagnosis.redundancy import WITH_PATHS
from agent.edits.writer import Writer
from agent.view.cluster_view import Picture
from apply.cells.multipath_map import MapDetail
from apply.health.adapter_replacement import Replacement, hiding_nothing, replacements
from apply.health.baseline import Baseline
from store.errors import ConflictError, UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM
from store.health.matrix import CellState
from store.limits import limit
from store.replica.clocks import Dot


class AcceptedAdapter(NamedTuple):
    """The LUNs that are concerned, a digest of what is accepted of them, and the edits that say so."""

    luns: dict[str, Replacement]
    shown: str
    edits: list[Dot]


async def accept_adapter(
    picture: Picture,
    writer: Writer,
    baselines: Mapping[str, Baseline],
    ports: Collection[str],
    *,
    reason: str,
    shown: str | None,
    dry_run: bool,
) -> AcceptedAdapter:
    """Give up for good the paths through other ports than this host's `ports`.

    UsageError `cell-unknown` while this node does not know its paths; ConflictError `accept-changed` if it is not what was `shown`.
    """
    name = picture.own_name
    subsystems = picture.cells_of(name, NVME_SUBSYSTEM)
    cells = {**picture.cells_of(name, MULTIPATH_MAP), **subsystems}
    if picture.cell(name, NODE_FACTS, "node") is None or any(cell.state == CellState.UNKNOWN for cell in cells.values()):
        raise UsageError(f"{name} does not know its paths now", code="cell-unknown", hint="see `pathmesh doctor`")
    listed = {*subsystems, *(wwid for wwid, lun in picture.config.model.luns.items() if lun.enabled)}
    known = {wwid: baseline for wwid, baseline in baselines.items() if wwid in listed}
    others = [picture.cells_of(peer, kind) for peer in picture.heard() if peer != name for kind in WITH_PATHS]

    def judged() -> Iterator[tuple[str, Replacement]]:
        for wwid, each in replacements({wwid: cell.read(MapDetail) for wwid, cell in cells.items()}, known, ports).items():
            peers = [count for told in others if wwid in told and (count := len(told[wwid].read(MapDetail).path_list))]
            yield wwid, hiding_nothing(each, cells[wwid].reasons if wwid in cells else (), peers)

    luns = await asyncio.to_thread(lambda: dict(judged()))
    taken = {wwid: each for wwid, each in luns.items() if not each.obstacle}
    digest = hashlib.sha256(msgspec.json.encode(taken)).hexdigest()
    if shown not in (None, digest):
        raise ConflictError(f"{name}: the paths are others now than those that were shown", code="accept-changed", hint="look again")
    reason = reason or "an adapter was replaced"
    changes = {
        f"ack/{name}/{wwid}": {"paths": "\n".join(each.kept), "reason": reason, "by": name, "expires": ""} for wwid, each in taken.items()
    }
    edits = [await writer.record(part, reason=reason, dry_run=dry_run) for part in _parts(changes)]
    return AcceptedAdapter(luns, digest, [dot for dot in edits if dot is not None])


def _parts(changes: Mapping[str, dict[str, str]]) -> Iterator[dict[str, dict[str, str]]]:
    """As many as surely fit into an edit. Each acceptance stands alone: after a failure the same command does the rest."""
    items = list(changes.items())
    largest = max((len(msgspec.json.encode(item)) for item in items), default=1)
    most = max(1, limit("edit_bytes") // 2 // largest)
    return (dict(items[start : start + most]) for start in range(0, len(items), most))

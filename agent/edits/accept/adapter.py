"""Acceptance of a replaced host adapter, for each local LUN that has new paths in place of those through the old adapter."""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from apply.cells.multipath_map import MapDetail
from apply.health.adapter_replacement import Replacement, block_if_hiding_problems, find_replacements
from apply.health.baseline import Baseline
from store.errors import ConflictError, UsageError
from store.health.cells import NODE_FACTS
from store.health.matrix import CellState
from store.limits import limit
from store.replica.clocks import Dot
from store.threads import run_in_thread


class AcceptedAdapter(NamedTuple):
    """The affected LUNs, a digest of the accepted replacements (`shown`), and the edits that record them."""

    luns: dict[str, Replacement]
    shown: str
    edits: list[Dot]


async def accept_adapter(
    view: ClusterView,
    writer: EditWriter,
    baselines: Mapping[str, Baseline],
    ports: Collection[str],
    *,
    reason: str,
    shown: str | None,
    dry_run: bool,
) -> AcceptedAdapter:
    """Permanently stop expecting the paths that use ports other than this host's current `ports`.

    Raises UsageError `cell-unknown` while this node's paths are unknown, and ConflictError `accept-changed` if the replacements do
    not match the digest `shown`.
    """
    name = view.own_name
    cells = view.cells_with_paths(name)
    if view.cell(name, NODE_FACTS, "node") is None or any(cell.state == CellState.UNKNOWN for cell in cells.values()):
        raise UsageError(f"the current paths of {name} are unknown", code="cell-unknown", hint="Run `pathmesh doctor` to find the cause")
    monitored = {*view.subsystems(name), *(wwid for wwid, lun in view.config.model.luns.items() if lun.enabled)}
    monitored_baselines = {wwid: baseline for wwid, baseline in baselines.items() if wwid in monitored}
    peer_cells = [view.cells_with_paths(peer) for peer in view.fresh_nodes() if peer != name]

    def check_replacements() -> Iterator[tuple[str, Replacement]]:
        for wwid, replacement in find_replacements(
            {wwid: cell.read(MapDetail) for wwid, cell in cells.items()}, monitored_baselines, ports
        ).items():
            peers = [count for by_wwid in peer_cells if wwid in by_wwid and (count := len(by_wwid[wwid].read(MapDetail).path_list))]
            yield wwid, block_if_hiding_problems(replacement, cells[wwid].reasons if wwid in cells else (), peers)

    luns = await run_in_thread(lambda: dict(check_replacements()))
    accepted = {wwid: replacement for wwid, replacement in luns.items() if not replacement.obstacle}
    digest = hashlib.sha256(msgspec.json.encode(accepted)).hexdigest()
    if shown not in (None, digest):
        raise ConflictError(
            f"the paths of {name} have changed since they were shown",
            code="accept-changed",
            hint="Repeat the command and check the new paths",
        )
    reason = reason or "an adapter was replaced"
    changes = {
        f"ack/{name}/{wwid}": {"paths": "\n".join(replacement.expected), "reason": reason, "by": name, "expires": ""}
        for wwid, replacement in accepted.items()
    }
    edits = [await writer.record(part, reason=reason, dry_run=dry_run) for part in acceptance_batches(changes)]
    return AcceptedAdapter(luns, digest, [dot for dot in edits if dot is not None])


def acceptance_batches(changes: Mapping[str, dict[str, str]]) -> Iterator[dict[str, dict[str, str]]]:
    """Split the acceptances into batches that are certain to fit into one edit.

    Acceptances are independent of each other, so repeating the command after a failure writes the remaining ones.
    """
    items = list(changes.items())
    largest = max((len(msgspec.json.encode(item)) for item in items), default=1)
    batch_size = max(1, limit("edit_bytes") // 2 // largest)
    return (dict(items[start : start + batch_size]) for start in range(0, len(items), batch_size))

"""Accepting that NVMe namespaces, or single paths to them, are gone."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.paths import expiry_fields
from agent.edits.writer import EditWriter
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.health.nvme.cells import MAX_LOST
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX, path_entry
from store.errors import UsageError
from store.health.cells import NVME_SUBSYSTEM
from store.health.matrix import Freshness
from store.replica.clocks import Dot


class NamespaceLosses(NamedTuple):
    """The lost namespaces (by WWID) and lost namespace paths of one node. `unlisted` counts lost namespaces that its cell omits."""

    entries: list[str]
    unlisted: int


def namespace_losses(view: ClusterView, nqn: str, nodes: Sequence[str] | None, only: str = "") -> dict[str, NamespaceLosses]:
    """Return the losses of these nodes, or of all reachable nodes. With `only`, return just those of the namespace with that WWID.

    Raises UsageError if a node in `nodes` does not report the subsystem or is unreachable.
    """
    row, freshness = view.matrix.rows(NVME_SUBSYSTEM)[nqn], view.freshness_by_node()
    losses = {}
    for name in sorted(row.nodes) if nodes is None else nodes:
        if name not in row.nodes:
            raise UsageError(f"{name} does not report the NVMe subsystem {nqn}", code="not-found")
        cell = view.cell(name, NVME_SUBSYSTEM, nqn)
        if cell is None or freshness.get(name) is not Freshness.FRESH:
            if nodes is not None:
                raise UsageError(
                    f"cannot accept lost namespaces on {name}, because the state of {nqn} on that node is unknown", code="cell-unknown"
                )
            continue
        detail = cell.read(SubsystemDetail)
        lost = [namespace.wwid for namespace in detail.lost_namespaces or ()]
        # The entries of all namespaces would not fit into one acceptance.
        lacking = [namespace for namespace in detail.namespaces or () if namespace.missing_paths and only in ("", namespace.wwid)]
        paths = [path_entry(item.wwid, controller) for item in lacking[:MAX_LOST] for controller in item.missing_paths or ()]
        entries = [entry for entry in (*lost, *paths) if not only or entry.partition(" ")[0] == only]
        if entries:
            losses[name] = NamespaceLosses(entries, 0 if only else max(0, (detail.lost_namespace_count or 0) - len(lost)))
    return losses


async def accept_namespaces(
    writer: EditWriter,
    nqn: str,
    losses: Mapping[str, NamespaceLosses],
    *,
    by: str,
    reason: str,
    expires_seconds: int | None,
    dry_run: bool,
) -> Dot | None:
    """Write the edit that makes each node stop expecting its `losses`. Return None for a dry run, or if there are no losses."""
    if not losses:
        return None
    changes = dict(
        namespace_acceptance(name, nqn, lost.entries, by=by, reason=reason, expires_seconds=expires_seconds)
        for name, lost in losses.items()
    )
    return await writer.record(changes, reason=reason or f"accepted the lost namespaces of {nqn}", dry_run=dry_run)


def namespace_acceptance(
    node: str, nqn: str, entries: Sequence[str], *, by: str, reason: str, expires_seconds: int | None
) -> tuple[str, dict[str, str]]:
    """Return the key and the value that make a node stop expecting these namespaces and namespace paths."""
    value = {"paths": "\n".join(entries), "reason": reason, "by": by, **expiry_fields(expires_seconds)}
    return f"ack/{node}/{ACCEPTANCE_PREFIX}{nqn}", value

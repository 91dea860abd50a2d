"""Starting and ending the maintenance of a part of the SAN."""

import time

from msgspec import UNSET, UnsetType

from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import covered_arrays, with_certain_links
from agent.cluster.san.graph import San
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, maintenance_reason, requested_value
from agent.edits.writer import EditWriter
from store.errors import UsageError
from store.replica.clocks import Dot


async def set_part_maintenance(
    view: ClusterView,
    writer: EditWriter,
    text: str,
    *,
    on: bool,
    reason: str = "",
    expires_seconds: int | UnsetType | None = UNSET,
    dry_run: bool = False,
) -> tuple[str, Dot | None]:
    """Start, change or end the maintenance of a part. Return the ID in its entry, and the edit or None if nothing was written.

    The maintenance of a part that no longer exists can be extended or ended by that ID. Raises `UsageError` for an unknown or ambiguous
    part.
    """
    san, windows = await view.prepare_san(), view.config.san_maintenance
    active = view.san_maintenance()
    if text in (active if on else windows):
        name = text
    else:
        part = san.resolve(text)
        # The ID of an unlabelled fabric or array changes with its ports, so the entry may have an earlier one.
        name = next((key for key, other in view.san_outages.parts_in_maintenance().items() if other.id == part.id), part.id)
    value = requested_value(active.get(name), reason, expires_seconds, time.time()) if on else None
    is_unchanged = value is None if on else name not in windows
    if is_unchanged:
        return name, None
    return name, await writer.record(
        {SAN_MAINTENANCE_PREFIX + name: value}, reason=reason or maintenance_reason(name, on=on), dry_run=dry_run
    )


def outage_warnings(san: San, name: str) -> list[str]:
    """Return a warning for each array that the maintenance of a part covers completely."""
    try:
        part = with_certain_links(Exposures(san), san.resolve(name))
    except UsageError:  # the part vanished while its maintenance was written
        return []
    return [
        f"this maintenance covers every port of {array.title}. No alert is sent until its LUNs have lost all paths"
        for array in covered_arrays(san, part)
    ]

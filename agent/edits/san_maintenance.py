"""Starting and ending the maintenance of a part of the SAN."""

import time

from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.last_paths import covered_arrays, with_certain_links
from agent.cluster.san.graph import San
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.maintenance import SAN_MAINTENANCE_PREFIX, maintenance_reason, maintenance_value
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
    expires_seconds: int | None = None,
    dry_run: bool = False,
) -> tuple[str, Dot | None]:
    """Start, change or end the maintenance of a part. Return the ID in its entry, and the edit or None if nothing was written.

    The maintenance of a part that no longer exists can be ended by that ID. Raises `UsageError` for an unknown or ambiguous part.
    """
    san, windows = await view.prepare_san(), view.config.san_maintenance
    if not on and text in windows:
        name = text
    else:
        part = san.resolve(text)
        # The ID of an unlabelled fabric or array changes with its ports, so the entry may have an earlier one.
        name = next((key for key, other in view.san_outages.parts_in_maintenance().items() if other.id == part.id), part.id)
    current = windows.get(name)
    unchanged = current is not None and (current.reason, current.expires, expires_seconds) == (reason, None, None)
    if unchanged if on else current is None:
        return name, None
    now = time.time()
    value = maintenance_value(reason, now, None if expires_seconds is None else now + expires_seconds) if on else None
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

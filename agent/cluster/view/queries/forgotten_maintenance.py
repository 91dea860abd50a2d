"""The warning about a maintenance that an admin has probably forgotten to end."""

from collections.abc import Iterator

from agent.cluster.view.cluster_view import ClusterView
from store.codes.cluster import MAINTENANCE_OPEN
from store.codes.finding import Finding, Subject, finding
from store.shell import shell_command

OVERDUE_SECONDS = 3600


def forgotten_maintenance(view: ClusterView) -> Iterator[Finding]:
    """Yield one warning for all windows without an expiry whose part returned at least an hour ago.

    The warning belongs to no path and no node, so no maintenance silences it.
    """
    windows = view.san_maintenance()
    endless = [name for name, window in windows.items() if window.expires is None]
    parts = view.san_watch.returned_parts(endless, OVERDUE_SECONDS)
    if not parts:
        return
    titles = " and ".join(part.title for part in parts.values())
    message = "the paths through {parts} returned over an hour ago, but the maintenance is still open and silences their next failure"
    commands = " and ".join(f"`{shell_command('pathmesh', 'san', 'maintenance', name, 'off')}`" for name in parts)
    # The partner may serve the ports of such a controller, so its paths do not prove that it is back.
    needs_array = any(map(view.san().ports_move, parts.values()))
    condition = "the array reports that the controller is back" if needs_array else "the work is finished"
    yield finding(MAINTENANCE_OPEN, message, f"If {condition}, run {commands}", about=Subject.CLUSTER, parts=titles)

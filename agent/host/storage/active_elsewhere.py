"""The refusal to activate a logical volume that another node has active. This module does no I/O.

The last report of a silent node counts, because its guests may still be running. A volume is not activated alone: a thin volume brings
its pool, and a snapshot its origin. Their metadata is lost if two nodes have it loaded, so each such *family* counts as one volume.
"""

from collections import Counter
from collections.abc import Collection, Mapping

from agent.cluster.view.queries.remote_usage import ActiveVolumes
from store.errors import UsageError, abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 4
_OPTION = "--allow-active-elsewhere"


def check_inactive_elsewhere(storage: str, wanted: Collection[str], families: Mapping[str, str], others: Collection[ActiveVolumes]) -> None:
    """Raise UsageError `active-elsewhere` unless the `wanted` volumes can be activated. `families` is as in `Lvm.volumes`."""
    wanted_families = {families[name] for name in wanted}
    for other in others:
        if shared := [name for name in other.names if families.get(name) in wanted_families]:
            sizes = Counter(families.values())
            is_plain = all(sizes[families[name]] == 1 for name in shared)
            raise _active_error(storage, other, shared, is_plain=is_plain)
    for other in others:
        if wanted and other.is_cut:
            listed = abbreviate_list(sorted(wanted), _MAX_LISTED)
            message = f"{listed} may be active on {other.node}, which has more active volumes than it can report"
            hint = f"Check with `lvs` on {other.node} that the volume is not active there, then add `{_OPTION}`"
            raise UsageError(message, code="active-elsewhere", hint=hint)


def _active_error(storage: str, other: ActiveVolumes, names: list[str], *, is_plain: bool) -> UsageError:
    listed = abbreviate_list(names, _MAX_LISTED)
    if other.is_fresh:
        message = f"{listed} {'is' if len(names) == 1 else 'are'} active on {other.node}"
    else:
        message = f"{listed} {'was' if len(names) == 1 else 'were'} active on {other.node} at its last report"
    if not is_plain:
        message += ". Only one node may have volumes of a thin pool, or a volume and its snapshots, active"
    command = shell_command("pathmesh", "storage", "deactivate", storage, *names)
    purposes = "For a live migration, a cluster file system, or a failover" if is_plain else "Only for a failover"
    hint = f"Stop the users on {other.node}, and run `{command}` there. {purposes} after you have fenced {other.node}, add `{_OPTION}`"
    return UsageError(message, code="active-elsewhere", hint=hint)

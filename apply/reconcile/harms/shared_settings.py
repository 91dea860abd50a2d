"""The notes about settings that can end the queueing sooner, and that no LUN's section can keep."""

import math
from collections.abc import Iterator, Mapping

from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile import probes
from apply.reconcile.desired import abbreviate_names
from apply.reconcile.harms.comparison import protection_causes
from apply.reconcile.names.prediction import NextMaps
from apply.reconcile.plan import Plan
from apply.reconcile.probes import Planning
from apply.syntax.effective_value import same_value
from store.codes.finding import Finding
from store.codes.host import MAP_CHANGED

_USUAL_DEV_LOSS_SECONDS = 600
_WITHOUT_DAEMON = "queue_without_daemon"
_HINT = "No single map can keep this setting. If their I/O must wait as long as before, undo the change"


def shared_setting_notes(plan: Plan, live: DaemonSnapshot, maps: NextMaps) -> Planning[list[Finding]]:
    """Return a note for each such setting that gets worse for maps that would keep their queueing time."""
    changes = {model: list(_changes(live.loaded_settings(wwid), maps.settings(wwid))) for model, wwid in live.arrays.items()}
    if not any(changes.values()):
        return []
    affected = [wwid for wwid, mpath in live.maps.items() if changes[live.array_of(wwid)] and mpath.queues]
    causes = yield from protection_causes(plan, live, affected)
    used = yield from probes.MAP_USERS({wwid: live.names[wwid] for wwid in affected if wwid in causes or wwid in plan.host.root_maps})
    names_by_change: dict[str, list[str]] = {}
    for wwid, (name, _) in used.items():
        for change in changes[live.array_of(wwid)]:
            names_by_change.setdefault(change, []).append(name)
    return [
        Finding(MAP_CHANGED, f"an apply changed {change}, which may end the queueing of {abbreviate_names(names)} sooner", _HINT)
        for change, names in sorted(names_by_change.items())
    ]


def _changes(before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[str]:
    old = before.get("dev_loss_tmo", "")
    new = after.get("dev_loss_tmo", "")
    if _dev_loss_seconds(new) < _dev_loss_seconds(old):
        yield f"dev_loss_tmo from {old or 'its default'} to {new or 'its default'}"
    if same_value(_WITHOUT_DAEMON, "yes", before.get(_WITHOUT_DAEMON)) and not same_value(
        _WITHOUT_DAEMON, "yes", after.get(_WITHOUT_DAEMON)
    ):
        yield f"{_WITHOUT_DAEMON} from yes to no"


def _dev_loss_seconds(value: str) -> float:
    if value == "infinity":
        return math.inf
    return float(value) if value.isascii() and value.isdecimal() else _USUAL_DEV_LOSS_SECONDS

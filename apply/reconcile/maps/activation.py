"""The errors and notes of an apply about LVM's autoactivation. `apply.volumes.activation.guard` has the rule."""

from collections.abc import Collection

from apply.health.classify import is_usable
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.plan import Plan
from apply.reconcile.verify import truncate_errors
from apply.volumes.activation.guard import ActivationGuard
from store.codes.finding import Finding
from store.codes.host import ACTIVATION_RISK


async def outage_notes(guard: ActivationGuard, live: DaemonSnapshot) -> list[Finding]:
    """Return the risks of the maps that have no usable path."""
    down = [wwid for wwid in guard.elsewhere() if wwid in live.maps and not is_usable(live.maps[wwid])]
    return await _notes(guard, down, "when a path of {} returns")


async def rollback_notes(guard: ActivationGuard, plan: Plan, live: DaemonSnapshot | None) -> list[Finding]:
    """Return the risks of a rollback, which creates the maps that the apply has lost, and undoes its renames."""
    lost = [wwid for wwid in guard.elsewhere() if live is not None and wwid in live.lun_paths and wwid not in live.maps]
    return await _notes(guard, {*plan.naming.renames, *plan.host.saved_main.luns.keys() & lost}, "when the rollback restores the map of {}")


async def _notes(guard: ActivationGuard, wwids: Collection[str], event: str) -> list[Finding]:
    risks = await guard.risks(wwids)
    return truncate_errors(
        [Finding(ACTIVATION_RISK, f"{event.format(wwid)}, {risk.reason}", risk.step, ids=(wwid,)) for wwid, risk in risks.items()]
    )

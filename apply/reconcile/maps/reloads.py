"""The reasons for a `reconfigure` on a host whose managed files are all written and verified."""

from apply.health.classify import SERVING, has_path
from apply.reconcile import probes
from apply.reconcile.maps.drift import wrong_queueing
from apply.reconcile.plan import Plan
from apply.reconcile.probes import Planning
from apply.reconcile.verify import verify_host


def needs_reload(plan: Plan) -> Planning[bool]:
    """Return whether only a `reconfigure` can correct a map or a setting.

    That is so if something is wrong, and one of the host's own files has changed. The daemon may have read that file already, but it
    cannot reuse a name in the same pass in which another map releases it.
    """
    if _must_restore_queueing(plan):
        return True
    if plan.host.fingerprint == plan.host.records.committed.fingerprint:
        return False
    if plan.force and not all(has_path(mpath, SERVING) for mpath in plan.snapshot.maps.values()):
        return True  # the admin may have removed the rule that excludes its paths
    attached, arriving = yield from probes.KERNEL_LUNS(plan.host)
    return bool(verify_host(plan.wanted_state(attached, arriving), plan.snapshot).errors)


def _must_restore_queueing(plan: Plan) -> bool:
    """Return whether a map needs a `reconfigure` to get its queueing back.

    This applies to a map that Pathmesh's own `reconfigure` rejected, once it has paths, unless a managed file sets its queueing and
    the map has that value. In a forced apply, it also applies to any configured map with the wrong queueing.
    """
    main = plan.main_in_effect
    maps = plan.snapshot.maps
    rejected = [wwid for wwid in plan.host.rejected_maps if wwid in maps and maps[wwid].path_groups]
    is_unverifiable = any("no_path_retry" not in main.luns.get(wwid, {}) for wwid in rejected)
    return is_unverifiable or bool(wrong_queueing(main, plan.snapshot, plan.names if plan.force else rejected))

"""One poll's update of the controllers and namespaces that a node expects of its NVMe subsystems."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from apply.config.model import PathmeshDefaults
from apply.health.baseline import Acceptance, Baseline, expire_acceptance, forget_absent_paths, learn_paths, reset_candidates
from apply.health.nvme.cells import all_controllers, live_controllers, nvme_baselines, present_namespaces, reconnecting_controllers
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX, BASELINE_PREFIX, accept_losses, learn_namespaces
from apply.host.kernel.nvme_records import Subsystem


def learn_nvme(
    before: Mapping[str, Baseline],
    subsystems: Iterable[Subsystem],
    acceptances: Mapping[str, Acceptance],
    settings: PathmeshDefaults,
    wall: float,
    *,
    learning: bool,
) -> dict[str, Baseline]:
    """Return all baselines, with those of the subsystems brought up to date. `wall` is in unix seconds.

    Controllers are learned like the paths of a LUN, and only while `learning`. Namespaces are always learned, and forgotten
    only after a clean detach.
    """
    after = dict(before)
    for name, acceptance in acceptances.items():
        key = BASELINE_PREFIX + name.removeprefix(ACCEPTANCE_PREFIX)
        if name.startswith(ACCEPTANCE_PREFIX) and key in after:
            after[key] = accept_losses(after[key], acceptance, wall)
    for name in nvme_baselines(after) & after.keys():
        after[name] = expire_acceptance(after[name], wall)
    window = settings.learn_window_seconds
    for subsystem in subsystems:
        controllers = after.get(subsystem.nqn, Baseline())
        if learning:
            controllers = _learn_controllers(controllers, subsystem, wall, window)
            controllers = forget_absent_paths(controllers, all_controllers(subsystem), wall, settings.forget_after_days)
        else:
            controllers = reset_candidates(controllers)
        after[subsystem.nqn] = controllers
        key = BASELINE_PREFIX + subsystem.nqn
        after[key] = learn_namespaces(after.get(key, Baseline()), present_namespaces(subsystem), controllers.identities, wall, window)
    return after


def _learn_controllers(baseline: Baseline, subsystem: Subsystem, wall: float, window: float) -> Baseline:
    """Learn the live controllers after the window, and immediately those that have worked and now fail.

    The kernel deletes such a controller after `ctrl_loss_tmo`. If it were not expected, that would end its warning like a repair.
    """
    failing = reconnecting_controllers(subsystem).intersection(baseline.candidates)
    learned = learn_paths(baseline, live_controllers(subsystem), wall, window)
    return replace(learned, identities=tuple(sorted(failing.union(learned.identities)))) if failing else learned

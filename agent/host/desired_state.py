"""The state that a configuration means for this host: its rendered files, its allow-list, and the LUNs that must stay."""

from collections.abc import Awaitable, Callable, Collection
from functools import partial

from agent.cluster.view.config_view import ConfigView
from agent.host.removal_gate import RemovalGate
from agent.host.shared_state import HostState
from apply.config.model import build_model
from apply.files.find_multipaths import FindMultipaths
from apply.files.render import RenderCache, render_drop_ins
from apply.multipathd.client import MultipathdError
from apply.multipathd.facts import DaemonVersion
from apply.reconcile.desired import Choices, DesiredState
from apply.syntax.effective_value import printed_values
from apply.syntax.queueing import queueing_of
from apply.syntax.reader import read_conf
from apply.tasks.task import Operation, Task
from store.document import DEFAULTS, OVERRIDES, WWID_PREFIX
from store.replica.feature_level import BACKPORTS_LEVEL
from store.section_config import apply_digest, config_digest, text_digest
from store.threads import run_in_thread


class DesiredStateBuilder:
    """The source of the reconciler's input.

    `host_files()` reads the multipath configuration files that Pathmesh does not manage. `find_multipaths(overrides)` returns
    this host's choice for that keyword. Both are called in a worker thread. `retirements(config)` returns the unfinished
    tasks that remove LUNs from this host.
    """

    def __init__(
        self,
        state: HostState,
        *,
        removal_gate: RemovalGate,
        tools_version: Callable[[], Awaitable[DaemonVersion | None]],
        backports: Callable[[DaemonVersion | None], Awaitable[Collection[str]]],
        host_files: Callable[[], Collection[str]],
        find_multipaths: Callable[[str], FindMultipaths],
        retirements: Callable[[ConfigView], Awaitable[Collection[Task]]],
    ) -> None:
        self._state = state
        self._removal_gate = removal_gate
        self._tools_version = tools_version
        self._backports = backports
        self._host_files = host_files
        self._find_multipaths = find_multipaths
        self._retirements = retirements
        self._render_cache = RenderCache()

    async def build(self, config: ConfigView, *, explicit: bool) -> DesiredState:
        """Return the state for `config`, or an empty one during a purge. `explicit` is an admin's consent to removals."""
        if self._state.purging:
            digest = apply_digest(config_digest({}), text_digest(""))
            render = partial(render_drop_ins, build_model({}, {}), digest=digest, tools_version=None)
            return DesiredState(
                digest, render(), frozenset(), may_remove=True, empty=True, needed=False, rendering=lambda names: render(retained=names)
            )
        model = config.model
        version = None
        version_error = None
        backports: Collection[str] = ()
        if not model.empty:
            try:
                version = await self._tools_version()
                backports = await self._backports(version)
            except MultipathdError as error:
                if version is None or model.level >= BACKPORTS_LEVEL:  # below that level, the back-ports only improve a hint
                    version_error = error.detached()
        host_files, choice = await run_in_thread(lambda: (self._host_files(), self._find_multipaths(model.overrides)))
        if self._state.keeps_find_multipaths == choice.pinned:
            self._state.keeps_find_multipaths = not choice.pinned
            self._state.poll.set()
        render_for_host = partial(
            render_drop_ins,
            model,
            digest=config.apply_digest,
            tools_version=version,
            backports=backports,
            host_files=host_files,
            pin_strict=choice.pinned,
            cache=self._render_cache,
        )
        retirements = await self._retirements(config) if config.tasks else ()
        may_remove = await self._removal_gate.may_remove(config, explicit=explicit)
        return DesiredState(
            digest=config.apply_digest,
            rendered=await run_in_thread(render_for_host),
            allow_list=model.enabled_wwids,
            may_remove=may_remove,
            waits=not may_remove and await self._removal_gate.waits(config),
            retained=retained_wwids(config),
            empty=model.empty,
            needed=any(self._state.name in expected.nodes for expected in config.expected.values()),
            error=version_error,
            rendering=lambda names: render_for_host(retained=names),
            find_multipaths=choice,
            retiring=frozenset(task.wwid for task in retirements) - model.enabled_wwids,
            dead=frozenset(task.wwid for task in retirements if task.operation is Operation.RETIRE_DEAD),
            retired=self._state.tasks.retired | self._state.tasks.retiring,
            allows_removals=explicit,
            choices=admins_choices(config),
        )


def retained_wwids(config: ConfigView) -> dict[str, str]:
    """Return the WWIDs that stay in the allow-list even if they are no longer configured, each with the reason."""
    reasons: dict[str, str] = {}
    for storage in config.model.storages.values():
        if storage.enabled:
            used = set(storage.wwids or ()) | ({storage.base[1]} if storage.base else set())
            if storage.base is None and (group := storage.options.get("vgname")):
                used |= {wwid for wwid, groups in config.inferred_groups.items() if group in groups}
            reasons.update(dict.fromkeys(used, f"the storage {storage.id} uses it"))
    conflicting = [key.removeprefix(WWID_PREFIX) for key in config.conflicts if key.startswith(WWID_PREFIX)]
    reasons.update(dict.fromkeys(conflicting, "its configuration is in conflict"))
    return reasons


def admins_choices(config: ConfigView) -> Choices:
    """Return what an admin has chosen in a configuration, and what the winner of an open conflict decides instead."""
    luns = frozenset(key.removeprefix(WWID_PREFIX) for key in config.conflicts if key.startswith(WWID_PREFIX))
    if DEFAULTS not in config.conflicts and OVERRIDES not in config.conflicts:
        return Choices(config.model.luns, luns)
    defaults, overrides = (config.shared_versions[key] or [{}] for key in (DEFAULTS, OVERRIDES))
    replacing = [printed_values(*read_conf(version.get("text", "")).sections("defaults")) for version in overrides]
    versions = ({name.replace("-", "_"): text for name, text in version.items()} | values for version in defaults for values in replacing)
    intervals = {queueing_of(version).interval for version in versions}
    return Choices(config.model.luns, luns, is_shared_contested=True, is_interval_contested=len(intervals) > 1)

"""The keeper of the names that maps must not lose now. `apply.volumes.names.obstacles` has the rule.

A rename also waits if it would make LVM activate another node's volume (`apply.volumes.activation.guard`).

It compares each map's name with the one that the files would give it, so it does not matter which change has led to a rename.

    state of a rename    event                                                next state
    new                  no obstacle                                          done
    new                  a file system check has the map open                 kept
    new, kept, free      an obstacle                                          kept: the managed files have the old name
    kept                 no obstacle, and no process has the map open         free: the managed files still have the old name
    kept                 no obstacle, and `apply --now` or the boot needs it  done
    free                 a process opens the map or a partition               kept
    free                 `FREE_SECONDS`, `apply --now`, or the boot needs it  done
    free                 the agent restarts, or cannot check for a while      kept

Only a name that Pathmesh manages is kept in this way. If another rename has an obstacle, the apply is refused. That applies to the
take-over of a map without `accept_renames`, and to a rename that comes from the host's own files.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from apply.cells.map_names import KeptName
from apply.files.friendly_names import can_preserve_name, names_in_drop_in
from apply.files.host_paths import HostPaths
from apply.files.render import RenderedFile, rendered_text
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.attempt import Attempt
from apply.reconcile.names.prediction import NextMaps
from apply.reconcile.names.rename_log import RenameLog
from apply.reconcile.plan import wanted_names
from apply.reconcile.unmanaged_maps import allows_luns_automatically, with_names_file
from apply.reconcile.verify import truncate_errors
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.names.model import Rename, RenameCheck, RenameVerdict
from store.codes.finding import Finding
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED
from store.errors import UnavailableError
from store.threads import run_in_thread

FREE_SECONDS = 120.0
"""How long a kept map must be free. The restart of a service or a check of the file system is no occasion for a rename."""
MAX_GAP_SECONDS = 60.0
"""The longest time between two checks for which a map still counts as having been free."""
RECENTLY_FREED = "it has been free for less than two minutes"


class NameKeeper:
    """The keeper of one host. `clock` returns unix seconds."""

    def __init__(
        self,
        paths: HostPaths,
        check: RenameCheck,
        activation: ActivationGuard,
        log: RenameLog,
        clock: Callable[[], float],
        *,
        accept_renames: bool,
    ) -> None:
        self._activation = activation
        self._paths = paths
        self._check = check
        self._log = log
        self._clock = clock
        self._accept_renames = accept_renames
        self._free_since: Mapping[str, float] = {}
        self._checked_at = 0.0

    @property
    def has_free_maps(self) -> bool:
        """Whether the last check found a rename without an obstacle. Its time runs only if the checks continue."""
        return bool(self._running_timers())

    async def keep(self, attempt: Attempt, live: DaemonSnapshot) -> list[Finding]:
        """Decide on the attempt's renames, and put the kept names into its desired files. Return the errors that forbid the attempt.

        The caller must plan again if a name is kept. Raises UnavailableError.
        """
        own, foreign = await run_in_thread(self._planned_renames, attempt, live)
        verdicts = await self._check.verdicts([*own, *foreign])
        activating = await self._activating(own, foreign, verdicts)
        verdicts = {**verdicts, **activating}
        errors = [_refusal(item, verdicts[item.wwid]) for item in foreign if verdicts[item.wwid].may_stop_user or item.wwid in activating]
        errors += await self._path_errors(attempt, live)
        errors += await self._handover_errors(attempt)
        timers = self._running_timers()
        self._checked_at = self._clock()
        free = [item.wwid for item in own if not verdicts[item.wwid].obstacle and not verdicts[item.wwid].opener]
        self._free_since = {wwid: timers.get(wwid, self._checked_at) for wwid in free}
        kept = {}
        for rename in own:
            verdict = verdicts[rename.wwid]
            reason = verdict.obstacle or self._delay(attempt, rename, verdict)
            if reason and self._can_keep(attempt, rename, even_if_removed=rename.wwid in activating):
                kept[rename.wwid] = KeptName(
                    rename.wwid, rename.old, rename.new, sanitize(reason), sanitize(verdict.needed_by), verdict.step
                )
            elif verdict.obstacle:
                errors.append(_refusal(rename, verdict))
        attempt.renames = {rename.wwid: rename for rename in own if rename.wwid not in kept}
        attempt.kept = kept
        if kept:
            errors += _name_conflicts(attempt.names, kept)
            await run_in_thread(_keep_in_files, attempt, kept)
        return truncate_errors(errors)

    async def last_check(self, attempt: Attempt, names: Mapping[str, str], installed: Mapping[str, RenderedFile]) -> list[Finding]:
        """Return why `reconfigure` must not run with the `installed` files. `names` are those that the maps have now, by WWID."""
        self._log.observe(names)
        next_names = await run_in_thread(self._next_names, attempt.snapshot, installed, names)
        planned = {wwid: item for wwid, item in attempt.renames.items() if names.get(wwid) == item.old != next_names[wwid]}
        renames = [planned.get(item.wwid, item._replace(is_quick=True)) for item in _renames(names, next_names)]
        verdicts = await self._check.verdicts(renames)
        errors = []
        for rename in renames:
            verdict = verdicts[rename.wwid]
            # Only a running user may prevent a rollback, or the second step of an exchange of names.
            if verdict.may_stop_user or (verdict.obstacle and rename.wwid in planned):
                errors.append(_refusal(rename, verdict))
            elif verdict.opener and rename.wwid in planned and _must_be_free(attempt, rename, verdict):
                errors.append(_refusal(rename, verdict._replace(obstacle=verdict.opener)))
        if renames and not errors:
            self._log.expect_renames()
        return truncate_errors(errors)

    async def _handover_errors(self, attempt: Attempt) -> list[Finding]:
        """Return an error for each alias of a removed LUN that would give a guest another disk. The old map need not exist.

        A retired LUN never returns, so its replacement may take the name.
        """
        removed = sorted((attempt.reassigned.keys() & attempt.saved_main.luns.keys()) - attempt.desired.retired)
        removals = [Rename(wwid, attempt.saved_main.luns[wwid].get("alias", wwid), "", is_quick=True) for wwid in removed]
        verdicts = await self._check.verdicts(removals)
        needed = {}
        for removal in removals:
            if verdicts[removal.wwid].is_for_guests:
                needed[removal.wwid] = KeptName(removal.wwid, removal.old, reason=sanitize(verdicts[removal.wwid].obstacle))
        return _name_conflicts(attempt.names, needed) if needed else []

    async def _activating(
        self, own: Sequence[Rename], foreign: Sequence[Rename], verdicts: Mapping[str, RenameVerdict]
    ) -> dict[str, RenameVerdict]:
        """Return the verdicts on the renames that only LVM's autoactivation forbids. `last_check` does not ask, so a rollback goes on."""
        obstacles = await self._activation.of_maps({item.wwid for item in own if not verdicts[item.wwid].obstacle})
        obstacles |= await self._activation.proven({item.wwid for item in foreign if not verdicts[item.wwid].may_stop_user})
        activating = {}
        for wwid, obstacle in obstacles.items():
            step = f"{obstacle.step}. Then run `pathmesh apply --now` on {self._activation.node}"
            activating[wwid] = verdicts[wwid]._replace(obstacle=obstacle.reason, step=step)
        return activating

    async def _path_errors(self, attempt: Attempt, live: DaemonSnapshot) -> list[Finding]:
        """Return an error for each newly allowed LUN whose map would stop a user of one of its paths."""
        disks = {wwid: live.lun_paths[wwid].hcil for wwid in attempt.plan.append if wwid in live.lun_paths and wwid not in live.maps}
        hint = "Stop the unit until the map exists, or remove the LUN from the configuration. The apply is retried automatically"
        errors = []
        for wwid, user in (await self._check.users_of_paths(disks)).items():
            message = f"a map for {wwid} would take the links from its paths, although {sanitize(user)}"
            errors.append(Finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(wwid,)))
        return errors

    def _planned_renames(self, attempt: Attempt, live: DaemonSnapshot) -> tuple[list[Rename], list[Rename]]:
        """Return the renames that follow from the managed files, and those that any `reconfigure` would make. This call blocks."""
        # A configured LUN without a map can get one at any moment, and the entries with its name still apply.
        absent = dict.fromkeys((attempt.names.keys() & attempt.saved_main.luns.keys()) - live.names.keys(), "")
        saved = self._next_names(live, attempt.saved, {**absent, **live.names})
        present = {**saved, **live.names}
        wanted = self._next_names(live, attempt.desired.rendered.files, present)
        own = []
        foreign = []
        for rename in _renames(present, wanted):
            was_interrupted = attempt.records.journal is not None and rename.wwid in attempt.names
            if rename.new != saved[rename.wwid] or was_interrupted:
                own.append(rename._replace(is_quick=self._loses_map(attempt, rename.wwid)))
            else:
                foreign.append(rename._replace(is_quick=True))
        return own, foreign

    def _loses_map(self, attempt: Attempt, wwid: str) -> bool:
        """Return whether the attempt removes a LUN's map, and multipathd will not create it again. This call blocks."""
        if wwid not in attempt.prunable:
            return False
        if attempt.desired.empty:
            return not allows_luns_automatically(self._paths)
        return not attempt.desired.find_multipaths.host_decides

    def _next_names(self, live: DaemonSnapshot, files: Mapping[str, RenderedFile], present: Mapping[str, str]) -> dict[str, str]:
        """Return the names that the `present` maps get from these managed files and the host's own. This call blocks."""
        maps = NextMaps(live, self._paths.texts_with({name: rendered_text(file) for name, file in files.items()}), self._paths)
        try:
            return {wwid: maps.name(wwid) for wwid in present}
        except OSError as error:
            message = f"cannot determine which maps would be renamed: {error.filename}: {error.strerror}"
            raise UnavailableError(message, code=FOREIGN_MAP_AFFECTED, hint="Make the file readable") from error

    def _running_timers(self) -> Mapping[str, float]:
        return self._free_since if 0 <= self._clock() - self._checked_at <= MAX_GAP_SECONDS else {}

    def _delay(self, attempt: Attempt, rename: Rename, verdict: RenameVerdict) -> str:
        """Return why a map without an obstacle keeps its name for now, or an empty string."""
        if not _must_be_free(attempt, rename, verdict):
            return ""
        if verdict.opener:
            return verdict.opener
        return RECENTLY_FREED if self._checked_at - self._free_since[rename.wwid] < FREE_SECONDS else ""

    def _can_keep(self, attempt: Attempt, rename: Rename, *, even_if_removed: bool) -> bool:
        if rename.wwid in attempt.names:
            is_managed = self._accept_renames or rename.wwid in attempt.saved_main.luns
        elif rename.wwid in attempt.saved_main.luns:  # the LUN was removed, and its map may stay as an unmanaged one
            is_managed = not attempt.desired.empty and (even_if_removed or not rename.is_quick)
        else:
            is_managed = self._accept_renames and not attempt.desired.empty
        return is_managed and can_preserve_name(rename.wwid, rename.old)


def _must_be_free(attempt: Attempt, rename: Rename, verdict: RenameVerdict) -> bool:
    """Return whether a rename waits until no process has the map open."""
    last = attempt.records.outcome
    was_kept = last is not None and rename.wwid in last.kept
    return (was_kept or verdict.is_being_checked) and not attempt.force and not verdict.is_awaited


def _renames(present: Mapping[str, str], wanted: Mapping[str, str]) -> list[Rename]:
    """Return the maps that would get another name. multipathd refuses a name that stays with another map."""
    staying = {name for wwid, name in present.items() if name and name == wanted[wwid]}
    return sorted(Rename(wwid, name, wanted[wwid]) for wwid, name in present.items() if name and wanted[wwid] not in staying)


def _keep_in_files(attempt: Attempt, kept: Mapping[str, KeptName]) -> None:
    """Put the old names into the desired files, because a `reconfigure` by any program would otherwise rename the maps."""
    configured = {wwid: item.name for wwid, item in kept.items() if wwid in attempt.names}
    others = {wwid: item.name for wwid, item in kept.items() if wwid not in configured}
    rendered = attempt.desired.rendered
    desired = replace(attempt.desired, rendered=rendered.with_main(rendered.main.with_names(configured)))
    attempt.desired = with_names_file(desired, names_in_drop_in(rendered.files) | others)
    attempt.names = wanted_names(attempt.desired)


def _name_conflicts(names: Mapping[str, str], kept: Mapping[str, KeptName]) -> list[Finding]:
    """Return an error for each configured name that the map of another LUN keeps."""
    holders = {item.name: item for item in kept.values()}
    errors = []
    for wwid, name in sorted(names.items()):
        if name in holders and holders[name].wwid != wwid:
            message = f"alias {name!r} of {wwid} still belongs to the map of {holders[name].wwid}, because {holders[name].reason}"
            errors.append(Finding(ALIAS_CONFLICT, message, "Choose another alias, or stop using the old map and its name", ids=(wwid,)))
    return errors


def _refusal(rename: Rename, verdict: RenameVerdict) -> Finding:
    target = f" to {rename.new!r}" if rename.new else ""
    message = f"the map {rename.old!r} of {rename.wwid} would be renamed{target}, although {sanitize(verdict.obstacle)}"
    hint = (
        "Do not reconfigure or restart multipathd. Stop using the map, or give it its present name as an alias. "
        "If Pathmesh does not set the new name, check /etc/multipath.conf and /etc/multipath/conf.d"
    )
    if verdict.step and not verdict.may_stop_user:
        hint = verdict.step
    return Finding(FOREIGN_MAP_AFFECTED, message, hint, ids=(rename.wwid,))

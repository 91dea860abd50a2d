"""The guard against a path checker that an array rejects. Such a checker fails every path, so each try of it is an outage.

    state       event                                                       next state
    untried     an apply gives a working map other checker settings         on trial, in the journal
    on trial    the map keeps a usable path, or its checker stays the same  untried
    on trial    the map loses all its paths                                 rejected, and the apply is rolled back
    rejected    the files would select the checker for that array again     rejected, and the apply writes nothing
    rejected    the same in `apply --now`                                   on trial, and untried if that apply succeeds

The checker that multipathd reports is no evidence on its own, because it cannot detect the checker of a path that is really down.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

import msgspec

from apply.files.generated import removal_hint
from apply.files.host_paths import HostPaths
from apply.files.main_file import MainFile
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, RenderedFile, rendered_text
from apply.reconcile.attempt import Attempt
from apply.reconcile.journal import CheckerSettings, CheckerTrial
from apply.reconcile.journal_store import decode_record
from apply.syntax.effective_value import array_settings, effective_lun_settings, unread_keywords
from apply.syntax.reader import Statement, read_confs
from store.codes.finding import Finding
from store.codes.host import CHECKER_REJECTED
from store.codes.table import hint_for
from store.kv import Records
from store.limits import limit
from store.threads import run_in_thread

CHECKERS_KIND = "apply.checkers"
_KEY = "rejected"
_DEFAULTS = {"path_checker": "tur", "detect_checker": "yes"}


class RejectedChecker(msgspec.Struct, frozen=True):
    """A trial in which the map `name` lost its paths. `checker` is empty if it is unknown. The field names are stored."""

    trial: CheckerTrial
    checker: str
    wwid: str
    name: str

    def is_selected_by(self, files: Statement) -> bool:
        """Return whether these files may give the array this checker again."""
        settings = _settings(files, self.trial.array)
        names_it = bool(self.checker) and settings.path_checker == self.checker
        return settings == self.trial.settings or (names_it and settings != self.trial.former_settings)


class CheckerGuard:
    """The rejected checkers of one host."""

    def __init__(self, paths: HostPaths, records: Records) -> None:
        self._paths = paths
        self._records = records

    async def trials(self, attempt: Attempt) -> dict[str, CheckerTrial]:
        """Return the maps whose checker the attempt may change, by WWID, including those of an interrupted attempt."""
        trials = await run_in_thread(self._trials, attempt)
        for wwid, earlier in attempt.records.journal.checkers.items() if attempt.records.journal else ():
            # The map has last worked with the checker that it had before the interrupted attempt.
            trials[wwid] = msgspec.structs.replace(trials.get(wwid, earlier), former_checker=earlier.former_checker)
        return trials

    async def reject(self, attempt: Attempt, failed: Mapping[str, str]) -> list[Finding]:
        """Durably record the checkers with which maps have failed, given by WWID, and return an error for each array."""
        if not failed:
            return []
        journal = attempt.open_journal
        by_array: dict[tuple[str, str], RejectedChecker] = {}
        for wwid, checker in sorted(failed.items()):
            trial = journal.checkers[wwid]
            by_array.setdefault(trial.array, RejectedChecker(trial, checker or trial.settings.path_checker, wwid, journal.working[wwid]))
        tried = {(item.trial.array, item.checker) for item in by_array.values()}
        earlier = [item for item in await self._load() if (item.trial.array, item.checker) not in tried]
        await self._store([*earlier, *by_array.values()])
        return await run_in_thread(self._errors, by_array.values())

    async def errors(self, attempt: Attempt) -> list[Finding]:
        """Return an error for each rejected checker that the desired files would select."""
        rejected = await self._selected(attempt)
        return await run_in_thread(self._errors, rejected) if rejected else []

    async def forget(self, attempt: Attempt) -> None:
        """Forget the rejections of the checkers that the attempt has applied successfully."""
        if selected := await self._selected(attempt):
            await self._store([item for item in await self._load() if item not in selected])

    async def _selected(self, attempt: Attempt) -> list[RejectedChecker]:
        rejected = await self._load()
        if not rejected:
            return []
        files = await run_in_thread(self._files, attempt.desired.rendered.main, attempt.desired.rendered.files)
        return [item for item in rejected if item.is_selected_by(files)]

    def _trials(self, attempt: Attempt) -> dict[str, CheckerTrial]:
        live = attempt.before
        if live is None:
            return {}
        saved = self._files(attempt.saved_main, attempt.saved)
        wanted = self._files(attempt.desired.rendered.main, attempt.desired.rendered.files)
        changes: dict[tuple[str, str], tuple[CheckerSettings, CheckerSettings | None]] = {}
        for array in {mpath.device for mpath in live.maps.values()}:
            former, settings = _settings(saved, array), _settings(wanted, array)
            if settings != former:
                changes[array] = (settings, former)
            elif unread_keywords(live.config, wanted, array, _DEFAULTS):
                changes[array] = (settings, None)
        changed = (mpath for mpath in live.maps.values() if mpath.device in changes)
        return {mpath.uuid: CheckerTrial(mpath.device, mpath.checker, *changes[mpath.device]) for mpath in changed}

    def _files(self, main: MainFile, managed: Mapping[str, RenderedFile]) -> Statement:
        """Return the host's files with these managed ones. The sections of LUNs are left out, because they select no checker."""
        texts = {MAIN_DROP_IN: replace(main, luns={}).text(), OVERRIDES_DROP_IN: rendered_text(managed.get(OVERRIDES_DROP_IN))}
        return read_confs(self._paths.texts_with(texts).values())

    def _errors(self, rejected: Iterable[RejectedChecker]) -> list[Finding]:
        return [self._error(item) for item in rejected]

    def _error(self, item: RejectedChecker) -> Finding:
        checker = f"the path checker {item.checker}" if item.checker else "a new path checker"
        message = f"the map {item.name} lost all its paths with {checker}, so the change is rolled back, and later changes wait"
        hint = hint_for(CHECKER_REJECTED)
        if item.trial.former_settings is None:
            message += ". The host's own files select that checker, and no rollback changes them"
            hint = f"{self._step_for_own_files(item)}. Then run `pathmesh apply --now` on that node. Without the edit, that tries it again"
        return Finding(CHECKER_REJECTED, message, hint, ids=(item.wwid,))

    def _step_for_own_files(self, item: RejectedChecker) -> str:
        for path, text in reversed(self._paths.foreign_files().items()):
            settings = _settings(read_confs([text]), item.trial.array)
            if settings.path_checker == item.checker:
                return removal_hint(path, "path_checker")
        return "Correct `path_checker` or `detect_checker` in the host's multipath files"

    async def _load(self) -> list[RejectedChecker]:
        return decode_record((await self._records.load(CHECKERS_KIND)).get(_KEY), list[RejectedChecker]) or []

    async def _store(self, rejected: list[RejectedChecker]) -> None:
        await self._records.change(CHECKERS_KIND, {_KEY: msgspec.msgpack.encode(rejected[-limit("rejected_checkers") :])})


def _settings(files: Statement, array: tuple[str, str]) -> CheckerSettings:
    values = effective_lun_settings(files, array_settings(files, *array), {})
    return CheckerSettings(values.get("path_checker", ""), values.get("detect_checker", ""))

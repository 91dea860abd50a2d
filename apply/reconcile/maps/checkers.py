"""The guard against a path checker that an array rejects. Such a checker fails every path, so each try of it is an outage.

    state       event                                                       next state
    untried     an apply gives a working map other checker settings         on trial, in the journal
    on trial    the map keeps a usable path, or its checker stays the same  untried
    on trial    the map loses all its paths                                 rejected, and the apply is rolled back
    rejected    the files would select the checker for that array again     rejected, and the apply writes nothing
    rejected    the same in `apply --now`                                   on trial, and untried if that apply succeeds

The checker that multipathd reports is no evidence on its own, because it cannot detect the checker of a path that is really down.
"""

from collections.abc import Mapping
from dataclasses import replace

import msgspec

from apply.files.generated import removal_hint
from apply.files.host_paths import in_reading_order
from apply.files.main_file import MainFile
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, RenderedFile, rendered_text
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal import CheckerSettings, CheckerTrial, Journal, RejectedChecker
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Plan
from apply.syntax.effective_value import array_settings, effective_lun_settings, unread_keywords
from apply.syntax.reader import Statement, read_confs
from store.codes.advice import Hint
from store.codes.finding import Finding
from store.codes.host import CHECKER_REJECTED
from store.codes.table import advice_for

_DEFAULTS = {"path_checker": "tur", "detect_checker": "yes"}


def checker_trials(plan: Plan) -> dict[str, CheckerTrial]:
    """Return the maps whose checker the plan may change, by WWID, including those of an interrupted attempt."""
    trials = _new_trials(plan, plan.live) if plan.live else {}
    journal = plan.host.records.journal
    for wwid, earlier in journal.checkers.items() if journal else ():
        # The map has last worked with the checker that it had before the interrupted attempt.
        trials[wwid] = msgspec.structs.replace(trials.get(wwid, earlier), former_checker=earlier.former_checker)
    return trials


def new_rejections(journal: Journal, failed: Mapping[str, str]) -> list[RejectedChecker]:
    """Return a rejection for each array whose maps have failed with a checker. `failed` has the checkers by WWID."""
    by_array: dict[tuple[str, str], RejectedChecker] = {}
    for wwid, checker in sorted(failed.items()):
        trial = journal.checkers[wwid]
        by_array.setdefault(trial.array, RejectedChecker(trial, checker or trial.settings.path_checker, wwid, journal.working[wwid]))
    return list(by_array.values())


def checker_errors(plan: Plan) -> list[Finding]:
    """Return an error for each rejected checker that the plan's files would select."""
    return [rejection_error(item, plan.host.foreign) for item in selected_rejections(plan)]


def selected_rejections(plan: Plan) -> list[RejectedChecker]:
    """Return the rejected checkers that the plan's files may give to their arrays again."""
    if not plan.host.records.rejected_checkers:
        return []
    files = _files(plan.host, plan.target.rendered.main, plan.target.rendered.files)
    selected = []
    for item in plan.host.records.rejected_checkers:
        settings = _settings(files, item.trial.array)
        names_it = bool(item.checker) and settings.path_checker == item.checker
        if settings == item.trial.settings or (names_it and settings != item.trial.former_settings):
            selected.append(item)
    return selected


def _new_trials(plan: Plan, live: DaemonSnapshot) -> dict[str, CheckerTrial]:
    saved = _files(plan.host, plan.host.saved_main, plan.host.saved)
    wanted = _files(plan.host, plan.target.rendered.main, plan.target.rendered.files)
    changes: dict[tuple[str, str], tuple[CheckerSettings, CheckerSettings | None]] = {}
    for array in {mpath.device for mpath in live.maps.values()}:
        former, settings = _settings(saved, array), _settings(wanted, array)
        if settings != former:
            changes[array] = (settings, former)
        elif unread_keywords(live.config, wanted, array, _DEFAULTS):
            changes[array] = (settings, None)
    changed = (mpath for mpath in live.maps.values() if mpath.device in changes)
    return {mpath.uuid: CheckerTrial(mpath.device, mpath.checker, *changes[mpath.device]) for mpath in changed}


def _files(host: Observation, main: MainFile, managed: Mapping[str, RenderedFile]) -> Statement:
    """Return the host's files with these managed ones. The sections of LUNs are left out, because they select no checker."""
    texts = {MAIN_DROP_IN: replace(main, luns={}).text(), OVERRIDES_DROP_IN: rendered_text(managed.get(OVERRIDES_DROP_IN))}
    return read_confs(in_reading_order(host.foreign, host.conf_dir, texts).values())


def rejection_error(item: RejectedChecker, foreign: Mapping[str, str]) -> Finding:
    """Return the error about a rejected checker. `foreign` are the host's own files."""
    checker = f"the path checker {item.checker}" if item.checker else "a new path checker"
    message = f"the map {item.name} lost all its paths with {checker}, so the change is rolled back, and later changes wait"
    hint: Hint = advice_for(CHECKER_REJECTED)
    if item.trial.former_settings is None:
        message += ". The host's own files select that checker, and no rollback changes them"
        edit = _step_for_own_files(item, foreign)
        hint = f"{edit}. Then run `pathmesh apply --now` <place:on that node>. Without the edit, that tries it again"
    return Finding(CHECKER_REJECTED, message, hint, ids=(item.wwid,))


def _step_for_own_files(item: RejectedChecker, foreign: Mapping[str, str]) -> str:
    for path, text in reversed([*foreign.items()]):
        if _settings(read_confs([text]), item.trial.array).path_checker == item.checker:
            return removal_hint(path, "path_checker")
    return "Correct `path_checker` or `detect_checker` in the host's multipath files"


def _settings(files: Statement, array: tuple[str, str]) -> CheckerSettings:
    values = effective_lun_settings(files, array_settings(files, *array), {})
    return CheckerSettings(values.get("path_checker", ""), values.get("detect_checker", ""))

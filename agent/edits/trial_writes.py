"""The rules for writes that start or end a trial, or that are made during one. See `store.replica.trials`."""

import secrets
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.draft import Draft
from apply.config.checks.validate import check_edit
from apply.config.host_facts import NO_HOST_FACTS
from apply.config.message_aliases import document_aliases
from apply.config.split_edit import edit_bytes, split_changes
from store.codes.entry import Severity
from store.document import TRIAL_KEY, WWID_PREFIX, Changes, Document, Options, in_document
from store.errors import ConflictError, UsageError, abbreviate_list
from store.limits import limit
from store.replica.clocks import short_edit_id
from store.replica.feature_level import TRIALS_LEVEL
from store.replica.registers import RegisterMap
from store.replica.trials import CONTINUED, OPEN, Hold, Trial, end_changes, start_record, tokens_in
from store.shell import shell_command


@dataclass(frozen=True, slots=True)
class TrialRequest:
    """The request to try a change on some nodes first."""

    canaries: Collection[str]
    soak: int
    """How many seconds the canaries are to be watched."""
    check: Callable[[Document, Document], None] = lambda before, after: None
    """Called on the event loop with the documents before and after a valid change, also in a dry run. It raises to refuse."""


class TrialInProgress(ConflictError):
    """The write must wait until the trial has ended."""

    def __init__(self, refusal: str, hold: Hold) -> None:
        trial = short_edit_id(hold.trials[0].edit)
        proceed, abort = (shell_command("pathmesh", "config", "rollout", trial, option) for option in ("--continue", "--abort"))
        super().__init__(refusal, code="trial-in-progress", hint=f"End the trial first, with `{proceed}` or `{abort}`")


def check_may_start(view: ClusterView) -> None:
    """Refuse a second trial, and a trial that some member would not honour."""
    config = view.config
    if config.hold is not None:
        raise TrialInProgress("another trial is in progress", config.hold)
    older = sorted(node for node in config.members if 0 < (view.node_facts(node).level or 0) < TRIALS_LEVEL)
    if older:
        message = f"a trial requires feature level {TRIALS_LEVEL}, which is not supported by {abbreviate_list(older, 20)}"
        hint = "Upgrade these nodes first"
        if config.level < TRIALS_LEVEL:
            hint += f", then run `{shell_command('pathmesh', 'cluster', 'level', '--raise', TRIALS_LEVEL)}`"
        raise UsageError(message, code="level-too-low", hint=hint)


def check_may_retire(view: ClusterView) -> None:
    """Refuse a plain retirement during a trial, because the LUN's dependents may differ from node to node."""
    if view.config.hold is not None:
        raise TrialInProgress("only a dead LUN can be retired during a trial", view.config.hold)


def start_draft(draft: Draft, request: TrialRequest, max_bytes: int) -> Draft:
    """Return the draft as one edit that also starts the trial. It is never split, because an abort could then miss a part."""
    changes = {**draft.changes, TRIAL_KEY: start_record(secrets.token_hex(8), request.canaries, request.soak)}
    if edit_bytes(changes) > max_bytes or len(changes) > limit("edit_keys"):
        message = f"the change of {len(draft.changes):,} sections is too large for one trial"
        raise UsageError(message, code="edit-too-large", hint="Try a part of the change first")
    return replace(draft, parts=(changes,))


def check_independent(hold: Hold, before: Document, draft: Draft) -> None:
    """Refuse a change to the keys of a trial, and a change that an abort would make invalid."""
    if hold.sections is None or not any(map(in_document, draft.changes)):
        return  # if the earlier values are unknown, changing the keys is the only way to restore them
    if tried := sorted(hold.tried_keys.intersection(draft.changes)):
        name = document_aliases(before)(tried[0].removeprefix(WWID_PREFIX)) or tried[0]
        raise TrialInProgress(f"cannot change {name}, because it is part of a trial", hold)
    revert = {key: hold.value_before(key) for key in hold.tried_keys}
    for problem in check_edit(_changed(before, revert), _changed(draft.after, revert), NO_HOST_FACTS):
        if problem.severity is Severity.ERROR:
            raise TrialInProgress(f"the change would be invalid if the trial were aborted: {problem.message}", hold)


def end_draft(hold: Hold, registers: RegisterMap, continued: Trial | None, max_bytes: int) -> Draft:
    """Return the write that continues one trial, or none, and aborts all others.

    It is not validated, so that a trial can always be ended. If it needs several edits, the last one ends the hold.
    """
    if hold.sections is None and any(trial.changes for trial in hold.trials if trial != continued):
        message = "cannot abort the trial, because the configuration from before it is no longer in this node's history"
        hint = "Abort it on another node, or set the earlier values again and then continue it"
        raise ConflictError(message, code="history-gone", hint=hint)
    before, changes = registers.winners().document, dict(end_changes(hold, registers, continued))
    record = {TRIAL_KEY: changes.pop(TRIAL_KEY)}
    parts = split_changes(before, changes, max_bytes)
    if len(parts[-1]) < limit("edit_keys") and edit_bytes({**parts[-1], **record}) <= max_bytes:
        record.update(parts.pop())
    return Draft(changes, _changed(before, changes), (), (*parts, record))


def restart_draft(hold: Hold, registers: RegisterMap, trial: Trial, max_bytes: int) -> Draft:
    """Return the write that aborts all trials and then starts one of them again, so that its hold begins after the aborts."""
    aborted = end_draft(hold, registers, None, max_bytes)
    changes = {key: value for key, value in trial.changes.items() if key not in hold.retired}
    started = start_draft(Draft(changes, _changed(aborted.after, changes), (), ()), TrialRequest(trial.canaries, trial.soak), max_bytes)
    return Draft({**aborted.changes, **changes}, started.after, (), (*aborted.parts, *started.parts))


def resolution_draft(hold: Hold, registers: RegisterMap, chosen: Options | None, max_bytes: int) -> Draft:
    """Return the write that puts one version of the trial's record into effect. It aborts the trials of all other versions."""
    for trial in hold.trials:
        if trial.token in tokens_in(chosen, OPEN):
            return restart_draft(hold, registers, trial, max_bytes)
        if trial.token in tokens_in(chosen, CONTINUED):
            return end_draft(hold, registers, trial, max_bytes)
    return end_draft(hold, registers, None, max_bytes)


def _changed(document: Document, changes: Changes) -> Document:
    return {key: value for key, value in {**document, **changes}.items() if value is not None}

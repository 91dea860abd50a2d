"""The write path: checks a user's change, commits it atomically as an edit, and reports the diff.

Writes use optimistic concurrency control. Each write is checked for a stale digest, open conflicts and validity. Writes are
serialized, and the causal context of an edit is exactly the state that it was validated against. Edits that other nodes make in the
meantime are concurrent, so conflict detection finds them.

A small write is validated and submitted without yielding to the event loop. A large write is validated in a worker thread, and
validated again if another edit arrived during that time. A write that is too large for one edit is split into several edits, which
are made together, on the same state and in one transaction.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

from agent.base.access.usernames import acting_user
from agent.cluster.san.labels import CONFIRMED_PREFIX
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.edits.activation_checks import Inspect, activation_findings, login_warnings, map_events
from agent.edits.draft import Draft, ValidationContext, make_draft, make_small_draft, summarize_draft
from agent.edits.empty_input_check import check_config_not_emptied, check_overrides_not_emptied
from agent.edits.lun_references import headers_by_wwid, storages_by_wwid
from agent.edits.names.checks import check_none_too_old, moves_a_name, rename_errors
from agent.edits.names.guests import guest_errors, takes_a_name
from agent.edits.nvme_warnings import nvme_warnings
from agent.edits.renames import Renames, find_renames
from agent.edits.trial_writes import TrialRequest, check_independent, check_may_start, end_draft, restart_draft, start_draft
from agent.edits.write_errors import ConflictOpen, EditRejected, StaleDigest
from agent.edits.write_result import WriteResult
from apply.config.login_portals import PORTAL_PREFIX, PortalPolicy, newly_named_portals
from apply.config.message_aliases import findings_with_aliases
from apply.config.uid_attribute import with_uid_attribute
from apply.health.nvme.standby import STANDBY_PREFIX
from apply.options.lookup import section_level
from gossip.engine import Engine
from gossip.events import LocalEdit
from gossip.runner import Runner
from store.codes.cluster import STORAGE_FAILED
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.document import OVERRIDES, SAN_PREFIX, TASK_PREFIXES, TRIAL_KEY, Changes, Options, in_document, is_config_key
from store.errors import ConflictError, UnavailableError, UsageError
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.clocks import Dot, parse_dot
from store.replica.edits import CHANGE, RESOLVE
from store.replica.feature_level import ARRAYS_LEVEL, NVMEOF_LEVEL, SAN_LEVEL, STANDBY_PATHS_LEVEL, TASKS_LEVEL, TRIALS_LEVEL
from store.replica.registers import Sibling
from store.replica.trials import CONTINUED, OPEN, Hold, resolution_record, tokens_in
from store.shell import shell_command
from store.threads import run_in_worker

MAX_INLINE_SECTIONS = 256
"""The largest number of sections that is validated on the event loop. Validating them blocks the loop for about 20 ms."""
WORKER_ATTEMPTS = 2
"""How often a large write is validated in the worker thread, if remote edits outdate the result."""
ChangeFunction = Callable[[Mapping[str, Options]], Changes]
"""A function that computes the changes from the document as it is at the time of the write."""
Covers = Mapping[str, tuple[Dot, ...]]
"""The siblings that a resolution replaces, by key."""
_PREFIX_LEVELS = {
    SAN_PREFIX: SAN_LEVEL,
    **dict.fromkeys(TASK_PREFIXES, TASKS_LEVEL),
    CONFIRMED_PREFIX: ARRAYS_LEVEL,
    TRIAL_KEY: TRIALS_LEVEL,
    STANDBY_PREFIX: STANDBY_PATHS_LEVEL,
    f"{PORTAL_PREFIX}nqn.": NVMEOF_LEVEL,
}
"""The feature level that the keys with each prefix require."""


@dataclass(frozen=True, slots=True)
class ExpectedDigests:
    """The digests that a write is based on. The digest of a document that the write does not touch is None."""

    config: str | None = None
    overrides: str | None = None


class _WriteRequest(NamedTuple):
    """A write, with the options of `EditWriter.change`. `prepare` computes its changes, and is called again for each attempt."""

    prepare: Callable[[], Changes]
    reason: str
    dry_run: bool
    covers: Covers | None = None
    stored: bool = False
    whole: bool = False
    trial: TrialRequest | None = None


class _Proposal(NamedTuple):
    """A draft with everything that its submission needs. The summary of a large one is built in a worker thread."""

    draft: Draft
    context: ValidationContext
    is_large: bool
    covers: Covers | None = None
    approvals: Sequence[Changes] = ()
    """The edits that allow the portals which an admin names in the draft."""


class EditWriter:
    """Validates and submits this node's writes, one at a time."""

    def __init__(
        self,
        engine: Engine,
        runner: Runner,
        view: ClusterView,
        *,
        portals: Callable[[], PortalPolicy | None],
        refresh_names: Callable[[], Awaitable[Collection[str]]],
        inspect: Inspect,
        hang_error: Callable[[], UnavailableError | None],
    ) -> None:
        """Create the writer.

        `refresh_names()` waits until the nodes have read the users of their maps' names again, and returns those that did. `hang_error()`
        returns an error while this node's disk is known to hang. Every new write then raises `UnavailableError`, also in a dry run.
        """
        self._hang_error = hang_error
        self._refresh_names = refresh_names
        self._inspect = inspect
        self._portals = portals
        self._engine = engine
        self._runner = runner
        self._view = view
        self.hosts = ReportedHostFacts(view)
        self._lock = asyncio.Lock()

    def check_digests(self, expected: ExpectedDigests) -> None:
        """Raise `StaleDigest` if the expected digests do not match the current state."""
        config = self._view.config
        if expected.config is not None and expected.config != config.digest:
            raise StaleDigest("configuration", config.digest, expected.config)
        if expected.overrides is not None and expected.overrides != config.overrides_digest:
            raise StaleDigest("overrides", config.overrides_digest, expected.overrides)

    def check_level(self, keys: Iterable[str]) -> None:
        """Raise a `UsageError` if one of the keys needs a higher feature level than the cluster has."""
        level = self._engine.replica.registers.level
        missing = {prefix: needed for prefix, needed in _PREFIX_LEVELS.items() if needed > level}
        self._require_level(max((needed for key in keys for prefix, needed in missing.items() if key.startswith(prefix)), default=0))

    def _require_level(self, required: int) -> None:
        level = self._engine.replica.registers.level
        if required > level:
            message = f"the cluster is at feature level {level}, and this command requires level {required}"
            command = shell_command("pathmesh", "cluster", "level", "--raise", required, "--dry-run")
            hint = f"Upgrade all nodes, then check the effects with `{command}`"
            raise UsageError(message, code="level-too-low", hint=hint)

    def check_dots(self, key: str, dots: list[str]) -> dict[str, Sibling]:
        """Raise an error unless `dots` are sides of an open conflict in the key. Return all of its sides, by change ID."""
        siblings = {str(s.dot): s for s in self._engine.replica.registers.siblings(key)}
        if not self._engine.replica.registers.in_conflict(key):
            raise UsageError(f"{key} has no open conflict", code="no-conflict")
        if not dots or len(set(dots)) != len(dots):
            raise UsageError(
                "a change ID is specified twice" if dots else "no change ID is specified",
                code="bad-dots",
                hint="Specify each change that `pathmesh conflicts` lists for this section exactly once",
            )
        for dot in dots:
            _parse_user_dot(dot)
            if dot not in siblings:
                raise ConflictError(
                    f"change {dot} is not one of the current versions of {key}",
                    code="stale-digest",
                    hint="Run `pathmesh conflicts` to see the current versions",
                )
        return siblings

    async def change(
        self,
        change: Changes | ChangeFunction,
        expected: ExpectedDigests,
        *,
        reason: str = "",
        dry_run: bool = False,
        stored: bool = False,
        whole: bool = False,
        trial: TrialRequest | None = None,
    ) -> WriteResult:
        """Write changes to configuration keys.

        `change` is either the changes or a function that computes them from the document whose digests were just checked. `stored`
        means that the values were stored before, so an ineffective option causes a warning instead of an error. With
        `whole`, all changes are made in a single edit, including those to the documents that have no effect. With `trial`, the
        edit also starts a trial, unless no section changes.

        Raises `StaleDigest`, `ConflictOpen`, `EditRejected` or the engine's error. Nothing has changed in that case, unless the
        error is `outcome-unknown`.
        """

        def prepare() -> Changes:
            self.check_digests(expected)
            return change(self._view.config.document) if callable(change) else change

        async with self._turn():
            return await self._write(_WriteRequest(prepare, reason, dry_run, stored=stored, whole=whole, trial=trial))

    async def replace(
        self,
        document: Mapping[str, Options],
        expected: ExpectedDigests,
        *,
        reason: str = "",
        dry_run: bool = False,
        may_empty: bool = False,
        stored: bool = False,
        trial: TrialRequest | None = None,
    ) -> WriteResult:
        """Replace the `config` document in one write, removing the entries that `document` omits. See `change` for `stored`.

        Raises `NoSection` if the configuration would become empty, unless the user requested that explicitly (`may_empty`).
        """

        def prepare() -> Changes:
            self.check_digests(expected)
            current = self._view.config.document
            wanted = headers_by_wwid(document, self._view)
            if not may_empty:
                check_config_not_emptied(wanted, current)
            changes: dict[str, Options | None] = {key: None for key in current if is_config_key(key) and key not in wanted}
            return changes | wanted

        async with self._turn():
            return await self._write(_WriteRequest(prepare, reason, dry_run, stored=stored, trial=trial))

    async def resolve(
        self, key: str, dots: list[str], *, take: int | None, value: Options | None, reason: str, dry_run: bool = False
    ) -> WriteResult:
        """Resolve a conflict by replacing exactly the siblings in `dots` with one value.

        The value is that of sibling number `take` (counted from 1), or `value` if `take` is None.
        """
        async with self._turn():
            chosen = self._resolution_changes(key, dots, take, value)[key]
            if key == TRIAL_KEY and (hold := self._engine.replica.hold) is not None:
                return await self._submit_draft(self._trial_resolution(hold, chosen, reason), reason, dry_run=dry_run)
            covers = {key: tuple(_parse_user_dot(dot) for dot in dots)}
            prepare = partial(self._resolution_changes, key, dots, take, value)
            return await self._write(_WriteRequest(prepare, reason, dry_run, covers=covers, stored=take is not None, whole=True))

    async def end_trial(self, edit: Dot | None, *, abort: bool, reason: str = "", dry_run: bool = False) -> WriteResult:
        """Continue or abort the trial that `edit` started, and abort all trials that conflict with it. None means the current trial."""
        async with self._turn():
            hold = self._engine.replica.hold
            trials = [trial for trial in hold.trials if edit in (None, trial.edit)] if hold else []
            if hold is None or not trials:
                message = "no trial is in progress" if edit is None else f"change {edit} is not a trial in progress"
                raise ConflictError(message, code="no-trial", hint="Run `pathmesh config rollout` to see the current state")
            if len(trials) > 1 and not abort:
                raise ConflictOpen(TRIAL_KEY)
            draft = end_draft(hold, self._engine.replica.registers, None if abort else trials[0], self._max_bytes(reason))
            return await self._submit_draft(draft, reason, dry_run=dry_run)

    async def record(self, changes: Changes, *, reason: str = "", dry_run: bool = False, over_conflict: bool = False) -> Dot | None:
        """Write keys that belong to no document, such as members and acknowledgements. Returns the edit, or None in a dry run.

        Raises `ConflictOpen` or the engine's error, also in a dry run. With `over_conflict`, conflicting values are replaced.
        Without that option, a member could prevent its own retirement by creating a conflict.
        """
        dots = await self.record_parts([changes], reason=reason, dry_run=dry_run, over_conflict=over_conflict)
        return dots[0] if dots else None

    async def record_parts(
        self, parts: Sequence[Changes], *, reason: str = "", dry_run: bool = False, over_conflict: bool = False
    ) -> tuple[Dot, ...]:
        """Like `record`, but make one edit of each part, and commit them in one transaction."""
        async with self._turn():
            keys = [key for changes in parts for key in changes]
            self.check_level(keys)
            for key in keys:
                if self._engine.replica.registers.in_conflict(key) and not over_conflict:
                    raise ConflictOpen(key)
            return await self._runner.submit_parts([_local_edit(changes, reason) for changes in parts], dry_run=dry_run)

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Hold the lock for one write. The disk is checked first, because an earlier write may hang with the lock held."""
        if error := self._hang_error():
            raise UnavailableError(f"nothing was written: {error.message}", code=error.code, hint="Make the change on another node")
        async with self._lock:
            yield

    # -- called with the lock held ------------------------------------------------------------------------------------

    def _max_bytes(self, reason: str, covers: Covers | None = None) -> int:
        return self._engine.available_bytes(_local_edit({}, reason, covers))

    def _trial_resolution(self, hold: Hold, chosen: Options | None, reason: str) -> Draft:
        """Return the write that puts one version of the trial's record into effect. It aborts the trials of all other versions."""
        registers, max_bytes = self._engine.replica.registers, self._max_bytes(reason)
        for trial in hold.trials:
            if trial.token in tokens_in(chosen, OPEN):
                return restart_draft(hold, registers, trial, max_bytes)
            if trial.token in tokens_in(chosen, CONTINUED):
                return end_draft(hold, registers, trial, max_bytes)
        return end_draft(hold, registers, None, max_bytes)

    def _resolution_changes(self, key: str, dots: list[str], take: int | None, value: Options | None) -> Changes:
        """Check a conflict resolution against the current siblings and return its change."""
        siblings = self.check_dots(key, dots)
        if take is not None:
            if not 1 <= take <= len(dots):
                raise UsageError(f"take: {take} is not between 1 and {len(dots)}", code="bad-take")
            value = siblings[dots[take - 1]].value
            if key.startswith(TASK_PREFIXES) and value is not None and "cancelled" not in value:
                command = shell_command("pathmesh", "task", "cancel", key.rpartition("/")[2])
                raise UsageError(
                    f"version {take} of {key} would start the task again",
                    code="bad-take",
                    hint=f"Run `{command}`, and repeat the original command if it is still needed",
                )
        elif not in_document(key):
            raise UsageError(
                f"the conflict in {key} cannot be resolved with a new value",
                code="bad-take",
                hint=f"Choose an existing version with `{shell_command('pathmesh', 'resolve', key, '--take', 'N')}`",
            )
        elif key == OVERRIDES and value is not None:
            for sibling in siblings.values():
                check_overrides_not_emptied(value.get("text", ""), sibling.value, "pathmesh resolve overrides --value /dev/null")
        return {key: value}

    async def _write(self, request: _WriteRequest) -> WriteResult:
        """Validate and submit a write. Nothing may yield to the event loop between the last validation and the submission."""
        proposal = await self._validate(request)
        renames = self._renames(proposal.draft)
        findings: list[Finding] = []
        changes = proposal.draft.changes
        if moves_a_name(renames, self._view) or takes_a_name(renames, self._view) or map_events(renames, changes, self._view):
            refreshed = await self._refresh_names()
            events = map_events(self._renames(proposal.draft), changes, self._view)
            findings = await activation_findings(events, self._view, self._inspect, dry_run=request.dry_run)
            proposal = await self._validate(request)
            renames = self._renames(proposal.draft)._replace(refreshed=refreshed)
        if not any(key.startswith(TASK_PREFIXES) for key in proposal.draft.changes):  # a retirement has its own rule
            check_none_too_old(renames, self._view, self._view.config.members)
        self._reject(guest_errors(renames, self._view, self._view.fresh_nodes()))
        self._reject(rename_errors(renames, self._view, proposal.draft.after))
        self._reject([finding for finding in findings if finding.severity is Severity.ERROR])
        findings += login_warnings(self._view.config.document, proposal.draft.changes, self._view)
        findings += nvme_warnings(self._view.config.document, proposal.draft.after, proposal.draft.changes, self._view)
        result = await self._submit(self._with_trial(proposal, request), renames, request.reason, dry_run=request.dry_run)
        return replace(result, activations=tuple(findings_with_aliases(findings, result.after))) if findings else result

    async def _validate(self, request: _WriteRequest) -> _Proposal:
        """Return a valid proposal, which is current only until the caller yields."""
        for _ in range(WORKER_ATTEMPTS):
            clock = dict(self._engine.replica.registers.clock)
            proposal = await self._propose(request, may_yield=True)
            if self._engine.replica.registers.clock == clock:
                break
        else:
            # Remote edits keep arriving. Block the loop once, so that they cannot starve this write.
            proposal = await self._propose(request, may_yield=False)
        self._reject(proposal.draft.errors)
        return proposal._replace(approvals=self._portal_approvals(proposal))

    def _portal_approvals(self, proposal: _Proposal) -> list[Changes]:
        """Return the approvals of the portals that an admin newly names, unless an admin has already allowed or revoked them.

        They are edits of their own, because an edit with a key below `cluster/` cannot be reverted.
        """
        if not proposal.context.admin:
            return []
        registers = self._engine.replica.registers
        named = sorted(newly_named_portals(self._view.config.document, proposal.draft.changes))
        keys = [PORTAL_PREFIX + portal for portal in named if not registers.siblings(PORTAL_PREFIX + portal)]
        size = limit("edit_keys")
        return [{key: {"login": "yes"} for key in keys[start : start + size]} for start in range(0, len(keys), size)]

    async def _propose(self, request: _WriteRequest, *, may_yield: bool) -> _Proposal:
        """Build the draft from the current state. A large one is built in a worker thread if the call `may_yield`."""
        changes = self._permitted_changes(request)
        before = self._view.config.document
        is_large = len(before) + len(changes) > MAX_INLINE_SECTIONS
        context = self._validation_context(in_worker=is_large)
        if not request.whole:
            small = make_small_draft(before, self._view.config.order, changes, context, stored=request.stored)
            if small is not None:
                adds_section = not small.changes.keys() <= before.keys()  # a new LUN is searched among all reported LUNs
                return _Proposal(small, context, is_large and adds_section, request.covers)
        max_bytes = self._max_bytes(request.reason, request.covers)
        work = partial(make_draft, before, changes, context, max_bytes, whole=request.whole, stored=request.stored)
        draft = await run_in_worker(work) if may_yield and is_large else work()
        return _Proposal(draft, context, is_large, request.covers)

    def _permitted_changes(self, request: _WriteRequest) -> Changes:
        """Compute the changes. Raises an error if another trial, the feature level or an open conflict forbids them."""
        if request.trial is not None:
            check_may_start(self._view)
            self.check_level([TRIAL_KEY])
        changes = storages_by_wwid(request.prepare(), self._view)
        self.check_level(changes)
        self._require_level(max((section_level(key, value) for key, value in changes.items()), default=0))
        if request.covers is not None:
            return changes
        registers = self._engine.replica.registers
        for key in changes:
            if registers.in_conflict(key):
                raise ConflictOpen(key)
        return {key: value for key, value in changes.items() if in_document(key) or registers.value(key) != value}

    def _reject(self, errors: Sequence[Finding]) -> None:
        if errors:
            raise EditRejected([*findings_with_aliases([*with_uid_attribute(errors, self.hosts)], self._view.config.document)])

    def _renames(self, draft: Draft) -> Renames:
        return find_renames(self._view.config.document, draft.changes, self._view)

    def _with_trial(self, proposal: _Proposal, request: _WriteRequest) -> _Proposal:
        """Add the record of a trial that the write starts or affects. Raises an error if the write would disturb an open trial."""
        before = self._view.config.document
        hold = self._engine.replica.hold
        draft = proposal.draft
        if request.trial is not None and any(map(in_document, draft.changes)):
            request.trial.check(before, draft.after)
            return proposal._replace(draft=start_draft(draft, request.trial, self._max_bytes(request.reason)))
        if request.covers is not None and (record := resolution_record(hold, *request.covers)):
            one_edit = {**draft.changes, **record}
            return proposal._replace(draft=replace(draft, parts=(one_edit,)), covers={**request.covers, TRIAL_KEY: ()})
        if request.covers is None and hold is not None:
            check_independent(hold, before, draft)
        return proposal

    async def _submit_draft(self, draft: Draft, reason: str, *, dry_run: bool) -> WriteResult:
        """Submit a draft that needs no validation."""
        is_large = len(draft.after) + len(draft.changes) > MAX_INLINE_SECTIONS
        proposal = _Proposal(draft, self._validation_context(in_worker=is_large), is_large)
        return await self._submit(proposal, self._renames(draft), reason, dry_run=dry_run)

    async def _submit(self, proposal: _Proposal, renames: Renames, reason: str, *, dry_run: bool) -> WriteResult:
        """Submit the edits of a proposal that is based on the current state, and summarize it."""
        before = self._view.config.document
        edits = [_local_edit(part, reason, proposal.covers) for part in proposal.draft.parts]
        if not edits and self._engine.outcome_unknown:  # the user may be trying to undo the edit whose outcome is unknown
            message = (
                "nothing was written: the request changes nothing here, but other nodes may have a change that this node failed to save"
            )
            raise UnavailableError(message, code=STORAGE_FAILED, hint="Make the change on another node")
        if len(edits) > 1:
            edits = [replace(edit, reason=_part_reason(reason, number, len(edits))) for number, edit in enumerate(edits, start=1)]
        approvals = [_local_edit(changes, "allow the portals of the next change") for changes in proposal.approvals]
        dots = await self._runner.submit_parts([*approvals, *edits], dry_run=dry_run) if edits else ()
        dots = dots[len(approvals) :]
        # This runs after the edit is sent, so only the client waits for it.
        summarize = partial(summarize_draft, before, proposal.draft, proposal.context)
        summary = await run_in_worker(summarize) if proposal.is_large else summarize()
        return WriteResult(proposal.draft, summary, dots, dry_run, renames)

    def _validation_context(self, *, in_worker: bool) -> ValidationContext:
        """Return the context for validating a draft. For use in a worker thread, the host facts are frozen."""
        members = [member.name for member in self._engine.replica.registry.active]
        hosts, me = self.hosts.snapshot() if in_worker else self.hosts, self._engine.member
        return ValidationContext(
            hosts, self._view.model_cache, self._view.text_cache, members, self._portals(), me is not None and me.role is Role.ADMIN
        )


def _part_reason(reason: str, number: int, count: int) -> str:
    """Add "part N of M" to the reason, so that a reader who sees only some of the edits knows that there are more."""
    part = f"part {number} of {count}"
    return f"{reason[:4000]} ({part})" if reason else part


def _local_edit(changes: Changes, reason: str, covers: Covers | None = None) -> LocalEdit:
    kind = CHANGE if covers is None else RESOLVE
    return LocalEdit(0, changes, time.time(), reason, kind, covers or {}, person=acting_user())


def _parse_user_dot(text: str) -> Dot:
    try:
        return parse_dot(text)
    except ValueError as error:
        raise UsageError(str(error), code="bad-dots") from None

"""The write path: checks a user's change, commits it atomically as an edit, and reports the diff.

Writes use optimistic concurrency control, and are serialized. Each has three steps: *gather* what takes time, *decide* without
yielding (`agent.edits.decision`), and *submit*. A small write that affects no name has nothing to gather.

The causal context of an edit is exactly the state that it was validated against. Edits that other nodes make in the meantime are
concurrent, so conflict detection finds them. A write that is too large for one edit is split into several edits, which are made
together, on the same state and in one transaction.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.edits.activation_checks import Inspect, activation_findings, map_events
from agent.edits.decision import Decider, Gathered, NodeQuery, Submission, Validation, WriteRequest, local_edit
from agent.edits.draft import summarize_draft
from agent.edits.empty_input_check import check_config_not_emptied
from agent.edits.lun_references import headers_by_wwid
from agent.edits.queueing.forecast import write_notes
from agent.edits.renames import find_renames
from agent.edits.resolution import resolution_changes
from agent.edits.trial_writes import TrialRequest, end_draft, resolution_draft
from agent.edits.write_errors import ConflictOpen, StaleDigest
from agent.edits.write_result import WriteResult
from apply.config.login_portals import PortalPolicy
from gossip.engine import Engine
from gossip.runner import Runner
from store.codes.cluster import STORAGE_FAILED
from store.document import TRIAL_KEY, Changes, Options, is_config_key
from store.errors import ConflictError, UnavailableError
from store.replica.clocks import Dot, parse_dot
from store.threads import run_in_worker

ChangeFunction = Callable[[Mapping[str, Options]], Changes]
"""A function that computes the changes from the document as it is at the time of the write."""


@dataclass(frozen=True, slots=True)
class ExpectedDigests:
    """The digests that a write is based on. The digest of a document that the write does not touch is None."""

    config: str | None = None
    overrides: str | None = None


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
        self._engine = engine
        self._runner = runner
        self._view = view
        self.hosts = ReportedHostFacts(view)
        self._decider = Decider(engine, view, self.hosts, portals)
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
        self._decider.check_level(keys)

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
            return await self._write(WriteRequest(prepare, reason, dry_run, stored=stored, whole=whole, trial=trial))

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
            return await self._write(WriteRequest(prepare, reason, dry_run, stored=stored, trial=trial))

    async def resolve(
        self, key: str, dots: list[str], *, take: int | None, value: Options | None, reason: str, dry_run: bool = False
    ) -> WriteResult:
        """Resolve a conflict by replacing exactly the siblings in `dots` with one value.

        The value is that of sibling number `take` (counted from 1), or `value` if `take` is None.
        """

        def prepare() -> Changes:
            return resolution_changes(self._engine.replica.registers, key, dots, take, value)

        async with self._turn():
            chosen = prepare()[key]
            if key == TRIAL_KEY and (hold := self._engine.replica.hold) is not None:
                draft = resolution_draft(hold, self._engine.replica.registers, chosen, self._decider.max_bytes(reason))
                return await self._submit(self._decider.without_validation(draft, reason), dry_run=dry_run)
            covers = {key: tuple(map(parse_dot, dots))}
            return await self._write(WriteRequest(prepare, reason, dry_run, covers=covers, stored=take is not None, whole=True))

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
            draft = end_draft(hold, self._engine.replica.registers, None if abort else trials[0], self._decider.max_bytes(reason))
            return await self._submit(self._decider.without_validation(draft, reason), dry_run=dry_run)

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
            return await self._runner.submit_parts([local_edit(changes, reason) for changes in parts], dry_run=dry_run)

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Hold the lock for one write. The disk is checked first, because an earlier write may hang with the lock held."""
        if error := self._hang_error():
            raise UnavailableError(f"nothing was written: {error.message}", code=error.code, hint="Make the change on another node")
        async with self._lock:
            yield

    # -- called with the lock held ------------------------------------------------------------------------------------

    async def _write(self, request: WriteRequest) -> WriteResult:
        """Gather until the decision needs nothing more, and submit it."""
        gathered = Gathered()
        while True:
            decision = self._decider.decide(request, gathered)
            if isinstance(decision, Submission):
                return await self._submit(decision, dry_run=request.dry_run)
            gathered = await self._gather(decision, gathered, dry_run=request.dry_run)

    async def _gather(self, need: Validation | NodeQuery, gathered: Gathered, *, dry_run: bool) -> Gathered:
        """Add the result that a decision needs. Remote edits can arrive meanwhile."""
        if isinstance(need, Validation):
            proposal = await run_in_worker(need.run)
            is_outdated = not self._decider.is_current(proposal)
            return gathered._replace(proposal=proposal, outdated_drafts=gathered.outdated_drafts + is_outdated)
        refreshed = await self._refresh_names()
        events = map_events(find_renames(self._view.config.document, need.changes, self._view), need.changes, self._view)
        activations = await activation_findings(events, self._view, self._inspect, dry_run=dry_run)
        return gathered._replace(proposal=None, has_asked=True, refreshed=refreshed, activations=activations)

    async def _submit(self, submission: Submission, *, dry_run: bool) -> WriteResult:
        """Submit the edits of a decision, and summarize them."""
        before = self._view.config.document
        proposal, edits, renames, approvals, warnings = submission
        if not edits and self._engine.outcome_unknown:  # the user may be trying to undo the edit whose outcome is unknown
            message = (
                "nothing was written: the request changes nothing here, but other nodes may have a change that this node failed to save"
            )
            raise UnavailableError(message, code=STORAGE_FAILED, hint="Make the change on another node")
        warnings += tuple(write_notes(self._view, [edit.changes for edit in edits], proposal.draft.after))
        # The runner passes the edits to the engine before it first yields.
        assert self._decider.is_current(proposal), "an edit was committed between the decision and its submission"
        dots = await self._runner.submit_parts([*approvals, *edits], dry_run=dry_run) if edits else ()
        # This runs after the edit is sent, so only the client waits for it.
        summarize = partial(summarize_draft, before, proposal.draft, proposal.context)
        summary = await run_in_worker(summarize) if proposal.is_large else summarize()
        return WriteResult(proposal.draft, summary, dots[len(approvals) :], dry_run, renames, warnings)

"""The decision on a write: the edits that it makes from the current state, or the reason why it is refused.

No function here is a coroutine, so no remote edit can arrive during a decision. If a decision needs something that takes time, it
returns that need instead. `EditWriter` gathers it, and the decision then begins again from the current state.

| `Decider.decide` returns | when                                                | `EditWriter` then                  |
|--------------------------|-----------------------------------------------------|------------------------------------|
| `Validation`             | a large configuration must be validated as a whole  | runs it in a worker thread         |
| `NodeQuery`              | a valid draft affects names, once for each write    | asks the nodes                     |
| `Submission`             | all checks have passed                              | passes its edits to the engine     |
"""

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.base.access.usernames import acting_user
from agent.cluster.san.labels import CONFIRMED_PREFIX
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.host_facts import ReportedHostFacts
from agent.edits.activation_checks import login_warnings, map_events
from agent.edits.draft import Draft, ValidationContext, make_draft, make_small_draft
from agent.edits.lun_references import storages_by_wwid
from agent.edits.names.checks import check_none_too_old, moves_a_name, rename_errors
from agent.edits.names.guests import guest_errors, takes_a_name
from agent.edits.nvme_warnings import nvme_warnings
from agent.edits.renames import Renames, find_renames
from agent.edits.trial_writes import TrialRequest, check_independent, check_may_start, start_draft
from agent.edits.write_errors import ConflictOpen, EditRejected
from apply.config.login_portals import PORTAL_PREFIX, PortalPolicy, newly_named_portals
from apply.config.message_aliases import findings_with_aliases
from apply.config.uid_attribute import with_uid_attribute
from apply.health.nvme.standby import STANDBY_PREFIX
from apply.options.lookup import section_level
from gossip.engine import Engine
from gossip.events import LocalEdit
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.document import SAN_PREFIX, TASK_PREFIXES, TRIAL_KEY, Changes, in_document
from store.errors import UsageError
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, RESOLVE
from store.replica.feature_level import ARRAYS_LEVEL, NVMEOF_LEVEL, SAN_LEVEL, STANDBY_PATHS_LEVEL, TASKS_LEVEL, TRIALS_LEVEL
from store.replica.trials import resolution_record
from store.shell import shell_command

MAX_INLINE_SECTIONS = 256
"""The largest number of sections that is validated on the event loop. Validating them blocks the loop for about 20 ms."""
MAX_OUTDATED_DRAFTS = 2
"""How many results of the worker thread remote edits may outdate. The write is then validated on the loop, so that it cannot starve."""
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


class WriteRequest(NamedTuple):
    """A write, with the options of `EditWriter.change`. `prepare` computes its changes, and is called again for each draft."""

    prepare: Callable[[], Changes]
    reason: str
    dry_run: bool
    covers: Covers | None = None
    stored: bool = False
    whole: bool = False
    trial: TrialRequest | None = None


class Proposal(NamedTuple):
    """A draft, and the state that it was made from."""

    draft: Draft
    clock: Mapping[bytes, int]
    context: ValidationContext
    is_large: bool
    """Whether the summary must be built in a worker thread."""


class Gathered(NamedTuple):
    """The results that a write has waited for."""

    proposal: Proposal | None = None
    """The result of the last `Validation`, unless the nodes have reported again since."""
    outdated_drafts: int = 0
    has_asked: bool = False
    """Whether the `NodeQuery` has run. `refreshed` and `activations` are its results."""
    refreshed: Collection[str] | None = None
    activations: Sequence[Finding] = ()


class Validation(NamedTuple):
    """The need to validate a whole configuration. `run` reads nothing that can change."""

    run: Callable[[], Proposal]


class NodeQuery(NamedTuple):
    """The need to ask the nodes who uses the names that these changes affect, and what LVM would activate."""

    changes: Changes


class Submission(NamedTuple):
    """The edits of a write that has passed all checks."""

    proposal: Proposal
    edits: Sequence[LocalEdit]
    renames: Renames
    approvals: Sequence[LocalEdit] = ()
    """The edits that allow the portals which an admin names in the draft."""
    warnings: tuple[Finding, ...] = ()


class Decider:
    """The checks of this node's writes. It only reads the replica and the view."""

    def __init__(self, engine: Engine, view: ClusterView, hosts: ReportedHostFacts, portals: Callable[[], PortalPolicy | None]) -> None:
        self._engine = engine
        self._view = view
        self._hosts = hosts
        self._portals = portals

    def decide(self, request: WriteRequest, gathered: Gathered) -> Submission | Validation | NodeQuery:
        """Return the edits of a write, or what must be gathered first. Raises the error that refuses the write."""
        proposal = gathered.proposal
        if proposal is None or not self.is_current(proposal):
            proposed = self._propose(request, may_defer=gathered.outdated_drafts < MAX_OUTDATED_DRAFTS)
            if isinstance(proposed, Validation):
                return proposed
            proposal = proposed
        draft = proposal.draft
        self._reject(draft.errors)

        view = self._view
        before = view.config.document
        renames = find_renames(before, draft.changes, view)._replace(refreshed=gathered.refreshed)
        if not gathered.has_asked and (
            moves_a_name(renames, view) or takes_a_name(renames, view) or map_events(renames, draft.changes, view)
        ):
            return NodeQuery(draft.changes)
        if not any(key.startswith(TASK_PREFIXES) for key in draft.changes):  # a retirement has its own rule
            check_none_too_old(renames, view, view.config.members)
        self._reject(guest_errors(renames, view, view.fresh_nodes()))
        self._reject(rename_errors(renames, view, draft.after))
        self._reject([finding for finding in gathered.activations if finding.severity is Severity.ERROR])

        warnings = [*gathered.activations, *login_warnings(before, draft.changes, view)]
        warnings += nvme_warnings(before, draft.after, draft.changes, view)
        edits = self._edits(request, draft)
        return Submission(proposal, edits, renames, self._portal_approvals(proposal), findings_with_aliases(warnings, draft.after))

    def without_validation(self, draft: Draft, reason: str) -> Submission:
        """Return the edits of a draft that ends a trial, which must always be possible."""
        is_large = len(draft.after) + len(draft.changes) > MAX_INLINE_SECTIONS
        proposal = Proposal(draft, dict(self._engine.replica.registers.clock), self._validation_context(in_worker=is_large), is_large)
        return Submission(proposal, _local_edits(draft.parts, reason), find_renames(self._view.config.document, draft.changes, self._view))

    def is_current(self, proposal: Proposal) -> bool:
        """Return whether no edit has been committed since the proposal's state was read."""
        return proposal.clock == self._engine.replica.registers.clock

    def max_bytes(self, reason: str, covers: Covers | None = None) -> int:
        """Return the room for the changes of one edit."""
        return self._engine.available_bytes(local_edit({}, reason, covers))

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

    def _propose(self, request: WriteRequest, *, may_defer: bool) -> Proposal | Validation:
        """Validate the changes against the current state: only the affected sections if that is enough, and otherwise all."""
        changes = self._permitted_changes(request)
        before = self._view.config.document
        clock = dict(self._engine.replica.registers.clock)
        is_large = len(before) + len(changes) > MAX_INLINE_SECTIONS
        context = self._validation_context(in_worker=is_large)
        if not request.whole:
            small = make_small_draft(before, self._view.config.order, changes, context, stored=request.stored)
            if small is not None:
                adds_section = not small.changes.keys() <= before.keys()  # a new LUN is searched among all reported LUNs
                return Proposal(small, clock, context, is_large and adds_section)
        max_bytes = self.max_bytes(request.reason, request.covers)

        def validate_all() -> Proposal:
            draft = make_draft(before, changes, context, max_bytes, whole=request.whole, stored=request.stored)
            return Proposal(draft, clock, context, is_large)

        return Validation(validate_all) if is_large and may_defer else validate_all()

    def _permitted_changes(self, request: WriteRequest) -> Changes:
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
            raise EditRejected([*findings_with_aliases([*with_uid_attribute(errors, self._hosts)], self._view.config.document)])

    def _edits(self, request: WriteRequest, draft: Draft) -> list[LocalEdit]:
        """Return the edits, with the record of a trial that they start or affect. Raises an error if they would disturb an open trial."""
        before = self._view.config.document
        hold = self._engine.replica.hold
        if request.trial is not None and any(map(in_document, draft.changes)):
            request.trial.check(before, draft.after)
            return _local_edits(start_draft(draft, request.trial, self.max_bytes(request.reason)).parts, request.reason)
        if request.covers is not None and (record := resolution_record(hold, *request.covers)):
            return [local_edit({**draft.changes, **record}, request.reason, {**request.covers, TRIAL_KEY: ()})]
        if request.covers is None and hold is not None:
            check_independent(hold, before, draft)
        return _local_edits(draft.parts, request.reason, request.covers)

    def _portal_approvals(self, proposal: Proposal) -> list[LocalEdit]:
        """Return the approvals of the portals that an admin newly names, unless an admin has already allowed or revoked them.

        They are edits of their own, because an edit with a key below `cluster/` cannot be reverted.
        """
        if not proposal.context.admin:
            return []
        registers = self._engine.replica.registers
        named = sorted(newly_named_portals(self._view.config.document, proposal.draft.changes))
        keys = [PORTAL_PREFIX + portal for portal in named if not registers.siblings(PORTAL_PREFIX + portal)]
        size = limit("edit_keys")
        parts = [{key: {"login": "yes"} for key in keys[start : start + size]} for start in range(0, len(keys), size)]
        return [local_edit(part, "allow the portals of the next change") for part in parts]

    def _validation_context(self, *, in_worker: bool) -> ValidationContext:
        """Return the context for validating a draft. For use in a worker thread, the host facts are frozen."""
        members = [member.name for member in self._engine.replica.registry.active]
        hosts, me = self._hosts.snapshot() if in_worker else self._hosts, self._engine.member
        return ValidationContext(
            hosts, self._view.model_cache, self._view.text_cache, members, self._portals(), me is not None and me.role is Role.ADMIN
        )


def local_edit(changes: Changes, reason: str, covers: Covers | None = None) -> LocalEdit:
    """Return the event from which the engine creates an edit of the acting user."""
    kind = CHANGE if covers is None else RESOLVE
    return LocalEdit(0, changes, time.time(), reason, kind, covers or {}, person=acting_user())


def _local_edits(parts: Sequence[Changes], reason: str, covers: Covers | None = None) -> list[LocalEdit]:
    """Return an edit for each part. Several get "part N of M", so that a reader who sees only some knows that there are more."""
    if len(parts) == 1:
        return [local_edit(parts[0], reason, covers)]
    edits = []
    for number, changes in enumerate(parts, start=1):
        part = f"part {number} of {len(parts)}"
        edits.append(local_edit(changes, f"{reason[:4000]} ({part})" if reason else part, covers))
    return edits

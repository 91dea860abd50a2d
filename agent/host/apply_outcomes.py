"""The outcomes that the apply loop derives itself, where the reconciler has none or lacks the cluster's knowledge."""

import time

import msgspec

from agent.cluster.diagnosis.file_owners import FileOwners, owner_warning
from agent.cluster.view.config_view import ConfigView
from apply.cells.apply_outcome import (
    ApplyError,
    ApplyOutcome,
    ApplyState,
    mark_pending,
    merge_error_history,
)
from apply.config.message_aliases import document_aliases, with_aliases
from apply.reconcile.attempt import to_finding
from store.codes.advice import Advice
from store.codes.finding import Finding
from store.codes.host import INTERNAL
from store.errors import PathmeshError


def blocked_outcome(last: ApplyOutcome | None, digest: str, reason: Finding) -> ApplyOutcome:
    """Return the outcome for an apply that must leave the host unchanged."""
    before = last or ApplyOutcome(ApplyState.PENDING, digest, since=time.time())
    notes = merge_error_history([reason], before.notes, time.time(), counted=False)
    if before.state is ApplyState.HELD:  # the trial may have ended
        before = msgspec.structs.replace(before, state=ApplyState.IN_SYNC)
    if before.state is ApplyState.IN_SYNC and before.desired != digest:
        before = mark_pending(before, digest, time.time())
    return msgspec.structs.replace(before, desired=digest, notes=notes, changed=False)


def failed_outcome(last: ApplyOutcome | None, digest: str, cause: Exception) -> ApplyOutcome:
    """Return the outcome for an apply that has raised an exception."""
    error = to_finding(cause) if isinstance(cause, PathmeshError) else Finding(INTERNAL, f"internal error: {type(cause).__name__}")
    before = last or ApplyOutcome(ApplyState.FAILED, digest)
    errors = merge_error_history([error], before.errors, time.time(), counted=True)
    return msgspec.structs.replace(before, state=ApplyState.FAILED, desired=digest, errors=errors, changed=False)


def for_admins(outcome: ApplyOutcome, config: ConfigView, owners: FileOwners) -> ApplyOutcome:
    """Return the outcome with the LUNs' aliases in its messages, and the `owners` of this node's files in the steps that edit them."""
    alias_of = document_aliases(config.document)

    def worded(error: ApplyError) -> ApplyError:
        if warning := owner_warning(error.hint, error.message, owners.keys(), owners):
            error = error.advised(Advice.of(warning, error.advice))
        return msgspec.structs.replace(error, message=with_aliases(error.message, alias_of))

    return msgspec.structs.replace(outcome, errors=tuple(map(worded, outcome.errors)), notes=tuple(map(worded, outcome.notes)))

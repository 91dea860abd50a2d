"""Acceptance of the entries of the SAN's audit.

A warning about the number of paths is part of a LUN's state, which only its node decides. It is accepted like `pathmesh lun accept`,
with one acceptance for each LUN. Any other entry is stored under its ID.
"""

from collections.abc import Iterator, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.adapter import acceptance_batches
from agent.edits.accept.paths import cell_with_paths, path_acceptance, paths_to_accept
from agent.edits.writer import EditWriter
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.san.setups import PATH_COUNT_CODES
from agent.features.audit.san.weaknesses import Weakness
from store.document import ACCEPTED_PREFIX
from store.errors import UsageError, quote_for_message
from store.replica.clocks import Dot


async def accept_weaknesses(
    view: ClusterView, writer: EditWriter, weaknesses: Sequence[Weakness], ids: Sequence[str], *, reason: str, revoke: bool, dry_run: bool
) -> tuple[list[str], Dot | None]:
    """Accept or revoke entries of the current audit. Return the IDs that changed, and the last edit.

    Raises UsageError `not-found` for an unknown ID, before anything is written.
    """
    stored = view.config.san if revoke else accepted_in_effect(view)
    by_id = {weakness.id: weakness for weakness in weaknesses}
    changes: dict[str, dict[str, str] | None] = {}
    paths: dict[str, dict[str, str]] = {}
    changed = []
    for name in dict.fromkeys(ids):
        key, weakness = ACCEPTED_PREFIX + name, by_id.get(name)
        if weakness is None and not (revoke and key in stored):
            message = f"no entry of the audit has the ID {quote_for_message(name)}"
            raise UsageError(message, code="not-found", hint="Run `pathmesh audit` to list the IDs")
        if weakness is None or revoke:
            keys = stored.keys() & (weakness.keys if weakness else [key])
            if not keys:
                continue
            changes |= dict.fromkeys(sorted(keys))
        elif weakness.code in PATH_COUNT_CODES:
            paths.update(_path_acceptances(view, weakness, reason))
        elif stored.get(key) == weakness.acceptance(reason):
            continue
        else:
            changes[key] = weakness.acceptance(reason)
        changed.append(name)
    edit = await writer.record(changes, reason=reason, dry_run=dry_run) if changes else None
    for batch in acceptance_batches(paths):
        edit = await writer.record(batch, reason=reason, dry_run=dry_run)
    return changed, edit


def _path_acceptances(view: ClusterView, weakness: Weakness, reason: str) -> Iterator[tuple[str, dict[str, str]]]:
    [node] = weakness.nodes
    for wwid in sorted(weakness.luns):
        yield path_acceptance(view, node, wwid, paths_to_accept(node, wwid, cell_with_paths(view, node, wwid)).kept, reason)

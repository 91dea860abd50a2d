"""Creation of a new single-node cluster from this node's configuration.

This is the way out for the survivor of a two-node cluster, which cannot be promoted to admin of the old cluster.

The host does not change. The new cluster has the same sections in the same order and the same feature level, and the node keeps its
records about the host. The database is changed in one transaction. The watermark file is removed before that transaction and
rewritten after it, so a crash leaves either the old node or the new one, and both can start.
"""

import time
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from agent.loops.storage.allowed_portals import RECORD_KIND as PORTALS
from agent.settings.file import Settings
from agent.statedir import applied_clock, watermark
from agent.statedir.bootstrap import founding
from agent.statedir.node_identity import encode_birth
from agent.statedir.recovery import COPY_MARKER, OpenedState, open_state
from agent.view.config_view import ConfigView
from apply.config.login_portals import PORTAL_PREFIX, login_portals
from apply.health.disk_acceptances import DISK_PREFIX
from gossip.join.tokens import RECORD_KIND as TOKENS
from store import atomic_file
from store.document import Options, in_document
from store.errors import UsageError, listed
from store.replica.clocks import dominates
from store.replica.edits import Edit, encode_body, frozen_changes, seal
from store.replica.feature_level import LEVEL
from store.replica.replica import Replica


class Begun(NamedTuple):
    """The node's name, the number of sections carried over, and the members that are left behind."""

    node: str
    sections: int
    left_behind: list[str]


async def begin_anew(settings: Settings, *, as_it_is: bool, dry_run: bool) -> Begun:
    """Make this node the only member of a new cluster.

    Raises PathmeshError if the agent is running, or if the configuration is in doubt and `as_it_is` is not set.
    """
    state = await open_state(settings)
    try:
        name, registers = state.birth.name, state.replica.fold
        if not registers.clock or registers.level > LEVEL:
            raise UsageError(
                "this node has no configuration that this version could take along", code="in-doubt", hint="see `pathmesh doctor`"
            )
        if not as_it_is and (doubt := _doubt(state)):
            hint = (
                f"Start the agent and review `pathmesh config show`. To continue anyway, run `pathmesh cluster anew --as-it-is` on {name}."
            )
            raise UsageError(f"{doubt}: the host could change", code="in-doubt", hint=hint)
        if not dry_run:
            await _begin(state, settings)
        sections = sum(in_document(key) and registers.value(key) is not None for key in registers)
        return Begun(name, sections, [member.name for member in state.replica.registry.active if member.name != name])
    finally:
        await state.database.close()


def _doubt(state: OpenedState) -> str:
    """Return the reason why the stored configuration may differ from the host's, or an empty string."""
    replica = state.replica
    if damaged := [key for signed in map(replica.signed, sorted(replica.damaged())) if signed for key in signed.edit.changes]:
        return f"edits of {listed(damaged, 10)} are damaged"
    if revoked := sorted(replica.unconfirmed_keys):
        return f"edits of {listed(revoked, 10)} fell, and nobody has confirmed it"
    if conflicts := [key for key in replica.fold.conflicts if in_document(key)]:
        return f"{listed(conflicts, 10)} is in conflict"
    return "" if dominates(replica.fold.clock, state.keeper.guard.applied) else "the database is older than what this host has"


async def _begin(state: OpenedState, settings: Settings) -> None:
    old, directory = state.birth, settings.node.state_dir
    identity, member, first = founding(settings, state.keys, old.name, old.cluster_name, state.replica.fold.level)
    log = [first]
    for changes in _taken_along(state.replica, old.name, await state.database.load_records(PORTALS)):
        number = len(log) + 1
        edit = Edit(
            identity.actor, number, {identity.actor: len(log)}, number, old.name, time.time(), frozen_changes(changes), "taken along"
        )
        body = encode_body(edit)
        log.append(seal(edit, body, state.keys.sign(body)))
    (directory / watermark.FILE_NAME).unlink()
    atomic_file.sync_directory(directory)
    meta = {"node": encode_birth(identity), "epoch": state.epoch.to_bytes(8, "big")}
    await state.database.begin_anew(meta, log, (applied_clock.RECORD_KIND, TOKENS))
    (directory / COPY_MARKER).unlink(missing_ok=True)  # The new cluster has no original.
    watermark.write_guard(directory, watermark.Guard(identity, state.epoch, len(log), len(log), (member,)))


def _taken_along(replica: Replica, name: str, portals: Collection[str]) -> Iterator[Mapping[str, Options]]:
    """Yield the values of each edit that are still in effect, in the order of the edits.

    A portal that is waiting for approval keeps waiting, even though it now appears in an admin's edit.
    """
    registers = replica.fold
    by_edit: dict[tuple[int, bytes, int], dict[str, Options]] = {}
    for key in registers:
        winner = registers.winner(key)
        if (
            winner is not None
            and winner.value is not None
            and (in_document(key) or key.startswith((f"ack/{name}/", DISK_PREFIX, PORTAL_PREFIX)))
        ):
            by_edit.setdefault((*winner.rank, winner.dot.counter), {})[key] = winner.value
    yield from (by_edit[rank] for rank in sorted(by_edit))
    used_portals = login_portals(ConfigView(registers, [name], {}).model.storages.values()) if portals else frozenset()
    if waiting := [
        PORTAL_PREFIX + portal for portal in used_portals if portal not in portals and registers.value(PORTAL_PREFIX + portal) is None
    ]:
        yield {key: {"login": "no"} for key in waiting}

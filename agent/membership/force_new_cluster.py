"""A new cluster of one with the configuration that this node has: for the survivor of two, which becomes no admin of the old one.

The host stays as it is: the same sections in the same order at the same level, and all that the node knows of its host. One transaction
changes the database. The guard goes before it and comes back after, so a crash leaves the old node or the new one, and either starts.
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
    """The node's name, how many sections it takes along, and the members that it leaves behind."""

    node: str
    sections: int
    left_behind: list[str]


async def begin_anew(settings: Settings, *, as_it_is: bool, dry_run: bool) -> Begun:
    """Make this node the only member of a new cluster. PathmeshError while its agent runs, or if its configuration is in doubt."""
    state = await open_state(settings)
    try:
        name, fold = state.birth.name, state.replica.fold
        if not fold.clock or fold.level > LEVEL:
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
        sections = sum(in_document(key) and fold.value(key) is not None for key in fold)
        return Begun(name, sections, [member.name for member in state.replica.registry.active if member.name != name])
    finally:
        await state.database.close()


def _doubt(state: OpenedState) -> str:
    replica = state.replica
    if damaged := [key for signed in map(replica.signed, sorted(replica.damaged())) if signed for key in signed.edit.changes]:
        return f"edits of {listed(damaged, 10)} are damaged"
    if fell := sorted(replica.unconfirmed_keys):
        return f"edits of {listed(fell, 10)} fell, and nobody has confirmed it"
    if conflicts := [key for key in replica.fold.conflicts if in_document(key)]:
        return f"{listed(conflicts, 10)} is in conflict"
    return "" if dominates(replica.fold.clock, state.keeper.guard.applied) else "the database is older than what this host has"


async def _begin(state: OpenedState, settings: Settings) -> None:
    old, directory = state.birth, settings.node.state_dir
    birth, member, first = founding(settings, state.keys, old.name, old.cluster_name, state.replica.fold.level)
    log = [first]
    for changes in _taken_along(state.replica, old.name, await state.database.load_records(PORTALS)):
        number = len(log) + 1
        edit = Edit(birth.actor, number, {birth.actor: len(log)}, number, old.name, time.time(), frozen_changes(changes), "taken along")
        body = encode_body(edit)
        log.append(seal(edit, body, state.keys.sign(body)))
    (directory / watermark.FILE_NAME).unlink()
    atomic_file.sync_directory(directory)
    facts = {"node": encode_birth(birth), "epoch": state.epoch.to_bytes(8, "big")}
    await state.database.begin_anew(facts, log, (applied_clock.RECORD_KIND, TOKENS))
    (directory / COPY_MARKER).unlink(missing_ok=True)  # The new cluster has no original.
    watermark.write_guard(directory, watermark.Guard(birth, state.epoch, len(log), len(log), (member,)))


def _taken_along(replica: Replica, name: str, portals: Collection[str]) -> Iterator[Mapping[str, Options]]:
    """What each edit still has in force, in their order. A portal that waits goes on waiting, though an admin's edit names it now."""
    fold = replica.fold
    by_edit: dict[tuple[int, bytes, int], dict[str, Options]] = {}
    for key in fold:
        won = fold.winner(key)
        if won is not None and won.value is not None and (in_document(key) or key.startswith((f"ack/{name}/", DISK_PREFIX, PORTAL_PREFIX))):
            by_edit.setdefault((*won.rank, won.dot.counter), {})[key] = won.value
    yield from (by_edit[rank] for rank in sorted(by_edit))
    named = login_portals(ConfigView(fold, [name], {}).model.storages.values()) if portals else frozenset()
    if waiting := [PORTAL_PREFIX + portal for portal in named if portal not in portals and fold.value(PORTAL_PREFIX + portal) is None]:
        yield {key: {"login": "no"} for key in waiting}

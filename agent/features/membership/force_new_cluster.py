"""Creation of a new single-node cluster from this node's configuration.

This is the way out for the survivor of a two-node cluster, which cannot be promoted to admin of the old cluster.

The host does not change. The new cluster has the same sections in the same order and the same feature level, and the node keeps its
records about the host. The database is changed in one transaction. The watermark file is removed before that transaction and
rewritten after it, so a crash leaves either the old node or the new one, and both can start.
"""

import time
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from agent.base.settings.advertised import OwnAddress
from agent.base.settings.schema import Settings
from agent.base.statedir import applied_clock, watermark
from agent.base.statedir.bootstrap import found_cluster
from agent.base.statedir.clone_guard import COPY_MARKER
from agent.base.statedir.node_identity import encode_node_identity
from agent.base.statedir.recovery import MODE_META_KEY, OpenedState, open_state
from agent.cluster.view.config_view import ConfigView
from apply.config.login_portals import PORTAL_PREFIX, PORTAL_RECORD_KIND, login_portals
from apply.health.maps.disk_risks import DISK_PREFIX
from apply.health.nvme.standby import STANDBY_PREFIX
from gossip.join.tokens import TOKEN_RECORD_KIND
from store import atomic_file
from store.document import SAN_PREFIX, Options, in_document
from store.errors import UsageError, abbreviate_list
from store.replica.clocks import dominates
from store.replica.edits import Edit, encode_body, seal, sorted_changes
from store.replica.feature_level import MAX_LEVEL
from store.replica.registers import RegisterMap
from store.replica.trials import Target, apply_target


class NewClusterResult(NamedTuple):
    """The node's name, the number of sections carried over, and the members that are left behind."""

    node: str
    sections: int
    left_behind: list[str]


async def force_new_cluster(settings: Settings, *, as_it_is: bool, dry_run: bool) -> NewClusterResult:
    """Make this node the only member of a new cluster.

    Raises PathmeshError if the agent is running, or if the configuration is in doubt and `as_it_is` is not set.
    """
    state = await open_state(settings)
    try:
        name, registers = state.identity.name, _own_registers(state)
        if not registers.clock or registers.level > MAX_LEVEL:
            message = "this node has no configuration that this version can copy to a new cluster"
            raise UsageError(message, code="in-doubt", hint="Run `pathmesh doctor` for details")
        if not as_it_is and (doubt := _reason_for_doubt(state)):
            hint = (
                "Start the agent and review `pathmesh config show`. "
                f"To continue anyway, run `pathmesh cluster force-new --as-it-is` on {name}"
            )
            raise UsageError(f"a new cluster could change this host's multipath configuration, because {doubt}", code="in-doubt", hint=hint)
        if not dry_run:
            await _write_new_cluster(state, settings)
        sections = sum(in_document(key) and registers.value(key) is not None for key in registers)
        return NewClusterResult(name, sections, [member.name for member in state.replica.registry.active if member.name != name])
    finally:
        await state.database.close()


def _own_registers(state: OpenedState) -> RegisterMap:
    """Return the values to copy. The new cluster has no trial, so a held node copies the configuration from before it."""
    registers, hold = state.replica.registers.copy(), state.replica.hold
    if hold is not None and hold.sections is not None and hold.is_held(state.identity.name):
        for key, section in hold.sections.items():
            registers.put(key, (section,) if section else ())
    return registers


def _reason_for_doubt(state: OpenedState) -> str:
    """Return the reason why the stored configuration may differ from the host's, or an empty string."""
    replica = state.replica
    if damaged := [key for signed in map(replica.signed, sorted(replica.find_damaged_edits())) if signed for key in signed.edit.changes]:
        return f"changes to {abbreviate_list(damaged, 10)} are damaged"
    if revoked := sorted(replica.unconfirmed_keys):
        return f"changes to {abbreviate_list(revoked, 10)} were revoked, and no admin has confirmed this"
    if apply_target(replica.hold, state.identity.name, state.watermark_file.watermark.applied) is Target.LAST_APPLIED:
        return "it is unknown which changes of an unfinished trial this host has applied"
    if conflicts := [key for key in replica.registers.conflicts if in_document(key)]:
        return f"{abbreviate_list(conflicts, 10)} is in conflict"
    return (
        ""
        if dominates(replica.registers.clock, state.watermark_file.watermark.applied)
        else "the database is older than the configuration that this host has applied"
    )


async def _write_new_cluster(state: OpenedState, settings: Settings) -> None:
    old, directory = state.identity, settings.node.state_dir
    registered = None if state.is_copy else state.watermark_file.watermark.own_endpoint  # a copy must not use its original's address
    endpoint = OwnAddress(settings.gossip, registered).endpoint
    identity, member, first = found_cluster(endpoint, state.keys, old.name, old.cluster_name, state.replica.registers.level)
    log = [first]
    for changes in _carried_over_changes(_own_registers(state), old.name, await state.database.load_records(PORTAL_RECORD_KIND)):
        number = len(log) + 1
        edit = Edit(
            identity.actor,
            number,
            {identity.actor: len(log)},
            number,
            old.name,
            time.time(),
            sorted_changes(changes),
            "copied from the previous cluster",
        )
        body = encode_body(edit)
        log.append(seal(edit, body, state.keys.sign(body)))
    (directory / watermark.WATERMARK_FILE).unlink()
    atomic_file.sync_directory(directory)
    meta = {"node": encode_node_identity(identity), "epoch": state.epoch.to_bytes(8, "big"), MODE_META_KEY: state.mode.encode()}
    await state.database.reset_for_new_cluster(meta, log, (applied_clock.APPLIED_RECORD_KIND, TOKEN_RECORD_KIND))
    (directory / COPY_MARKER).unlink(missing_ok=True)  # The new cluster has no original.
    watermark.write_watermark(directory, watermark.Watermark(identity, state.epoch, len(log), len(log), (member,), mode=state.mode))


def _carried_over_changes(registers: RegisterMap, name: str, portals: Collection[str]) -> Iterator[Mapping[str, Options]]:
    """Yield the values of each edit that are still in effect, in the order of the edits.

    A portal that is waiting for approval keeps waiting, even though it now appears in an admin's edit.
    """
    by_edit: dict[tuple[int, bytes, int], dict[str, Options]] = {}
    for key in registers:
        winner = registers.winner(key)
        if (
            winner is not None
            and winner.value is not None
            and (in_document(key) or key.startswith((f"ack/{name}/", DISK_PREFIX, STANDBY_PREFIX, PORTAL_PREFIX, SAN_PREFIX)))
        ):
            by_edit.setdefault((*winner.rank, winner.dot.counter), {})[key] = winner.value
    yield from (by_edit[rank] for rank in sorted(by_edit))
    used_portals = login_portals(ConfigView(registers, [name], {}).model.storages.values()) if portals else frozenset()
    if waiting := [
        PORTAL_PREFIX + portal for portal in used_portals if portal not in portals and registers.value(PORTAL_PREFIX + portal) is None
    ]:
        yield {key: {"login": "no"} for key in waiting}

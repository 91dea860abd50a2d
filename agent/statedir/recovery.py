"""Opening what a node keeps on its disk, and going on when the disk has lost some of it.

| database | guard | what happens |
|--|--|--|
| fits | fits | the ordinary start |
| older than the guard says | there | it goes on, under a new actor, and fetches what it lacks: `database-restored` |
| gone | there | a new one with the same birth; its peers fill it: `database-lost` |
| damaged | there | moved aside, then the same: `database-damaged` |
| there | gone or damaged | it may be older: as restored, `guard-missing` |
| from `pathmesh restore` | from it too | as restored; a read-only copy once its original has answered |
| of another node | there | refused: one of the two was copied |
| gone | gone | not a member |

A node that is alone in its cluster has no peers that could fill a new database: it does not start without the old one.
"""

import asyncio
import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import msgspec

from agent.settings.file import Settings
from agent.statedir.applied_clock import RESTORE_KIND
from agent.statedir.key_change import KeyChange, guarding, install, reborn
from agent.statedir.new_identity_hints import set_aside
from agent.statedir.node_identity import Birth, decode_birth, encode_birth, not_a_member
from agent.statedir.restore_swap import finish_if_interrupted
from agent.statedir.watermark import BLOCK, Guard, GuardDamaged, Keeper, read_guard, write_guard
from agent.statedir.watermark import FILE_NAME as GUARD_NAME
from gossip.wire.keys import MESH_FILE, SIGNING_FILE, NodeKeys, verify
from store import atomic_file
from store.codes.cluster import CLONE
from store.codes.entry import Code
from store.codes.files import (
    DATABASE_CORRUPT,
    DATABASE_DAMAGED,
    DATABASE_LOST,
    DATABASE_RESTORED,
    GUARD_MISMATCH,
    GUARD_MISSING,
    KEY_MISSING,
    STATE_DIR,
)
from store.codes.revocation import KEY_FOREIGN
from store.database.sqlite import FILE_NAME, Database, Loaded
from store.errors import UnavailableError, UsageError
from store.failpoints import reach
from store.replica.auth.key_rotation import successor_actor
from store.replica.auth.members import Member, registered
from store.replica.checkpoint import decode_base
from store.replica.edits import EditError, decode_edit
from store.replica.replica import Replica

FROM_BACKUP = "backup"
"""The fact of a database that came from a backup: when that was made."""
COPY_MARKER = "restored-copy"
"""An empty file that marks a copy which has found its original. It is no part of the database, so that another restore keeps it."""
_HOST_STAYS = (
    "peers send what is newer; if apply still says `prune-deferred` then, see `pathmesh render --diff`, and `pathmesh apply --now`"
)
_ALONE = (
    "what was written since is lost, for no other node has it; what would be taken off this host for that is kept "
    "until `pathmesh apply --now`"
)
_GOES_ON = "it goes on by itself: it fetches what it lacks from its peers, and its next edits carry a new actor"


class Notice(NamedTuple):
    """What was found at the start and somebody should know."""

    code: Code
    message: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class OpenedState:
    """All that a node has on its disk. `restored`: what it writes next must not use the numbers of what it may have forgotten."""

    database: Database
    birth: Birth
    keys: NodeKeys
    replica: Replica
    meta: dict[str, bytes]
    streams: dict[str, bytes]
    epoch: int
    keeper: Keeper
    restored: bool
    notices: tuple[Notice, ...] = ()
    copy: bool = False
    """Whether this node has ever found its original running. See `agent.membership.restored_copy`."""


async def open_state(settings: Settings) -> OpenedState:
    """Open database, keys and guard, and make a boot epoch durable that this node never had. PathmeshError if it cannot start."""
    directory = settings.node.state_dir
    finish_if_interrupted(settings)
    guard, unusable = None, ""
    try:
        guard = read_guard(directory)
    except GuardDamaged as fault:
        unusable = str(fault)
    change = install(settings.node.keys_dir)
    guard = guard and guarding(guard, change)
    if (directory / FILE_NAME).exists():
        try:
            return await _as_it_is(settings, guard, unusable, change)
        except UnavailableError as fault:
            if fault.code != DATABASE_CORRUPT or guard is None:
                raise
            return await _anew(settings, guard, fault)
    if guard is None:
        raise not_a_member(settings)  # and no empty database is left behind that looks like a node's
    return await _anew(settings, guard, None)


async def open_staged(settings: Settings, keys: NodeKeys, change: KeyChange | None) -> OpenedState:
    """Open the database that a restore has built, with keys that are not on the disk yet. Raises PathmeshError."""
    return await _as_it_is(settings, None, "", change, keys)


async def _as_it_is(
    settings: Settings, guard: Guard | None, unusable: str, change: KeyChange | None, keys: NodeKeys | None = None
) -> OpenedState:
    """With the database that is there. UnavailableError `database-corrupt` if it cannot be used."""
    directory = settings.node.state_dir
    database = await Database.open(directory)
    try:
        loaded = await database.load()
        birth = _birth(loaded, guard, change, settings)
        keys = keys or load_keys(settings)
        replica = _replica(birth, loaded, settings)
        epoch, clock = int.from_bytes(loaded.meta.get("epoch", b""), "big"), replica.fold.clock
        counter = clock.get(birth.actor, 0)
        known = guard or Guard(birth)
        check_keys(keys, birth, (*_admitted(replica, birth), *known.members, *birth.bootstrap), settings.node.keys_dir)
        if decode_birth(loaded.meta["node"], settings) != birth:
            await database.put_meta({"node": encode_birth(birth)})
            reach("keys.adopted")
        members = tuple(replica.registry.active)
        # An older database may know nobody any more: those whom the guard remembers are the way back.
        remembered = tuple(m for m in known.members if m.name not in replica.registry.by_name)
        others = {m.name for m in (*members, *remembered)} - {birth.name}
        hint = _GOES_ON if others else _ALONE
        notices: tuple[Notice, ...] = ()
        if guard is None:
            notices = (Notice(GUARD_MISSING, _guard_missing(directory, unusable), hint),)
        elif FROM_BACKUP in loaded.meta and await database.load_records(RESTORE_KIND):
            message = f"{database.path}: restored from the backup of {loaded.meta[FROM_BACKUP].decode()}"
            notices = (Notice(DATABASE_RESTORED, message, _HOST_STAYS),)
        elif not guard.fits(epoch, clock):
            notices = (Notice(DATABASE_RESTORED, _restored(database, guard, epoch, counter), hint),)
        restored = bool(notices) or known.restored
        now = Guard(
            birth,
            epoch=max(epoch, known.epoch) + 1,
            least=counter,
            ceiling=max(counter + BLOCK, known.ceiling),
            members=(*members, *remembered),
            restored=restored and bool(others),
            applied=known.applied,
        )
        if restored:
            birth = msgspec.structs.replace(birth, bootstrap=now.members)
        if FROM_BACKUP in loaded.meta or _is_copy(directory):
            notices += await _beside_original(directory, now, keys)
        keeper = await _begin(database, now, {})
    except BaseException:
        await database.close()
        raise
    return OpenedState(
        database, birth, keys, replica, loaded.meta, loaded.streams, now.epoch, keeper, restored, notices, _is_copy(directory)
    )


def _is_copy(directory: Path) -> bool:
    return os.path.lexists(directory / COPY_MARKER)


async def _beside_original(directory: Path, guard: Guard, keys: NodeKeys) -> tuple[Notice, ...]:
    """Mark this node as a copy and return the alarm, if another process answers with its key at its registered address."""
    from gossip.wire.clone_probe import answers

    own = next((member for member in guard.members if member.name == guard.birth.name), None)
    if own is None or not await asyncio.to_thread(answers, own.endpoint, keys):
        return ()
    try:
        atomic_file.write(directory / COPY_MARKER, b"")
    except OSError as fault:
        raise UnavailableError(f"{directory / COPY_MARKER}: cannot be written: {fault.strerror}", code=STATE_DIR) from None
    return (Notice(CLONE, f"this node is a clone: it came from a backup of {own.name}, which still runs at {own.endpoint}"),)


async def _anew(settings: Settings, guard: Guard, damage: UnavailableError | None) -> OpenedState:
    """With a new database that its peers will fill; a damaged one is kept aside."""
    directory = settings.node.state_dir
    keys = load_keys(settings)
    own = next((m for m in guard.members if m.actor == guard.birth.actor), None)
    if own is not None and own.curve_key != keys.mesh_public:
        raise _mismatch(directory, "the keys", "other keys")
    check_keys(keys, guard.birth, guard.members, settings.node.keys_dir)
    what = damage.message if damage is not None else f"{directory / FILE_NAME}: the database is gone"
    if not guard.others:
        raise UnavailableError(
            f"{what}; this node is alone in its cluster, so no peer has a copy",
            code=DATABASE_CORRUPT if damage is not None else DATABASE_LOST,
            hint=f"Keep the file and restore a backup. To start over instead, run {set_aside(settings.node)} on this host, "
            f"then `pathmesh init --name {guard.birth.name}`.",
        )
    notice = Notice(DATABASE_LOST, f"{what}: a new one was made", _GOES_ON)
    # A journal that outlived its database would be replayed into the new one.
    left_over = any((directory / f"{FILE_NAME}{part}").exists() for part in ("-wal", "-shm"))
    aside = Database.quarantine(directory, what) if left_over or damage is not None else None
    if damage is not None:
        notice = Notice(DATABASE_DAMAGED, f"{what}: it is kept as {aside}, and a new one was made", _GOES_ON)
    birth = msgspec.structs.replace(guard.birth, bootstrap=guard.members)
    now = msgspec.structs.replace(guard, birth=birth, epoch=guard.epoch + 1, least=0, restored=True)
    notices = (notice, *(await _beside_original(directory, now, keys) if _is_copy(directory) else ()))
    database = await Database.open(directory)
    try:
        keeper = await _begin(database, now, {"node": encode_birth(birth)})
    except BaseException:
        await database.close()
        raise
    return OpenedState(
        database, birth, keys, Replica(birth.cluster_id, verify), {}, {}, now.epoch, keeper, True, notices, _is_copy(directory)
    )


async def _begin(database: Database, guard: Guard, meta: dict[str, bytes]) -> Keeper:
    """Make the epoch durable: first in the database, for a guard that is ahead of it means an older database."""
    await database.put_meta({**meta, "epoch": guard.epoch.to_bytes(8, "big")})
    write_guard(database.path.parent, guard)
    return Keeper(database.path.parent, guard)


def load_keys(settings: Settings) -> NodeKeys:
    """The keys of a node that was made: without them it cannot be who it is."""
    try:
        return NodeKeys.load(settings.node.keys_dir)
    except UsageError as fault:
        if fault.code != KEY_MISSING:
            raise
        hint = f"Restore a backup of this node. If you have none, run {set_aside(settings.node)} on this host and let it join again."
        raise UsageError(fault.message, code=fault.code, hint=hint) from None


def check_keys(keys: NodeKeys, birth: Birth, known: Iterable[Member], directory: Path) -> None:
    """UsageError unless the keys are those that the node was let in with: with others it would acknowledge edits that nobody takes."""
    members = list(known)
    own = [member for member in members if member.actor == birth.actor]
    if birth.actor == successor_actor(birth.name, keys.signing_public, keys.mesh_public):
        return
    for file, key in ((SIGNING_FILE, keys.signing_public), (MESH_FILE, keys.mesh_public)):
        holders = [member for member in members if key in (member.signing_key, member.curve_key)]
        if (own or holders) and not any(member in own for member in holders):
            whose = f": it is {'an older one' if holders[0].name == birth.name else 'that'} of {holders[0].name}" if holders else ""
            raise UsageError(f"{directory / file}: not the key that {birth.name} is registered with{whose}", code=KEY_FOREIGN)


def _admitted(replica: Replica, birth: Birth) -> list[Member]:
    """This node as the edits that let it in have it."""
    edits = (replica.signed(author.by) for author in replica.authors.get(birth.actor, ()))
    return [member for signed in edits if signed is not None for member in registered(signed.edit.changes)]


def _birth(loaded: Loaded, guard: Guard | None, change: KeyChange | None, settings: Settings) -> Birth:
    record = loaded.meta.get("node")
    if record is None and guard is not None:
        raise UnavailableError(f"{settings.node.state_dir / FILE_NAME}: the database is empty", code=DATABASE_CORRUPT)
    birth = reborn(decode_birth(record, settings), change)
    if guard is not None and (guard.birth.actor, guard.birth.cluster_id) != (birth.actor, birth.cluster_id):
        raise _mismatch(settings.node.state_dir, f"the database of {birth.name}", f"the node {guard.birth.name}")
    return birth


def _replica(birth: Birth, loaded: Loaded, settings: Settings) -> Replica:
    try:
        base = decode_base(loaded.base) if loaded.base is not None else None
        return Replica(birth.cluster_id, verify, (decode_edit(raw) for raw in loaded.log), base)
    except (EditError, ValueError) as fault:
        raise UnavailableError(
            f"{settings.node.state_dir}: the log of edits is damaged: {fault}",
            code=DATABASE_CORRUPT,
        ) from None


def _mismatch(directory: Path, found: str, guarded: str) -> UsageError:
    return UsageError(
        f"{directory}/{GUARD_NAME}: guards {guarded}, not {found} here",
        code=GUARD_MISMATCH,
    )


def _guard_missing(directory: Path, unusable: str) -> str:
    found = f"cannot be used ({unusable})" if unusable else "is missing"
    return f"{directory / GUARD_NAME}: the guard file {found}; without it nobody can tell whether the database is the newest"


def _restored(database: Database, guard: Guard, epoch: int, counter: int) -> str:
    if epoch < guard.epoch:
        why = f"it was started {epoch} times, this node {guard.epoch} times"
    elif counter < guard.least:
        why = f"it has {counter} edits of this node, which had made {guard.least} at least"
    elif counter > guard.ceiling:
        why = f"it has {counter} edits of this node, for which {guard.ceiling} were noted at most"
    else:
        why = "it lacks edits that this host has had in effect"
    return f"{database.path}: an older copy was put back: {why}"

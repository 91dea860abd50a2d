"""Opening the state directory at startup, and recovering when part of it is lost, damaged or out of date.

| database | watermark file | result |
|--|--|--|
| consistent | consistent | a normal start |
| older than the watermark | present | the node writes under a new actor and fetches the missing edits: `database-restored` |
| missing | present | a new database is created with the same identity, and peers fill it: `database-lost` |
| damaged | present | the database is moved aside, then treated as missing: `database-damaged` |
| present | missing or damaged | the database may be out of date, so it is treated as restored: `guard-missing` |
| from `pathmesh restore` | from the same restore | treated as restored, and a read-only copy once its original has answered |
| from another node | present | startup fails, because one of the two files was copied |
| missing | missing | the node is not a member |

The only member of a cluster has no peers that could fill a new database, so it does not start without its old database.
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
"""The `meta` key that marks a database as restored from a backup. Its value is the time of the backup."""
COPY_MARKER = "restored-copy"
"""An empty file that marks a copy which has found its original. It is outside the database, so that it survives another restore."""
_HOST_STAYS = (
    "peers send what is newer; if apply still says `prune-deferred` then, see `pathmesh render --diff`, and `pathmesh apply --now`"
)
_ALONE = (
    "what was written since is lost, for no other node has it; what would be taken off this host for that is kept "
    "until `pathmesh apply --now`"
)
_GOES_ON = "it goes on by itself: it fetches what it lacks from its peers, and its next edits carry a new actor"


class Notice(NamedTuple):
    """A condition found at startup that an admin should know about."""

    code: Code
    message: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class OpenedState:
    """The node's persistent state, opened and verified.

    `restored` means that the node may have lost its own edits, so new edits must not reuse their counters.
    """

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
    """Open the database, the keys and the watermark file, and durably record a new boot epoch.

    Raises PathmeshError if the node cannot start.
    """
    directory = settings.node.state_dir
    finish_if_interrupted(settings)
    watermark, watermark_error = None, ""
    try:
        watermark = read_guard(directory)
    except GuardDamaged as error:
        watermark_error = str(error)
    change = install(settings.node.keys_dir)
    watermark = watermark and guarding(watermark, change)
    if (directory / FILE_NAME).exists():
        try:
            return await _as_it_is(settings, watermark, watermark_error, change)
        except UnavailableError as error:
            if error.code != DATABASE_CORRUPT or watermark is None:
                raise
            return await _anew(settings, watermark, error)
    if watermark is None:
        raise not_a_member(settings)  # without creating an empty database that could be mistaken for a node's
    return await _anew(settings, watermark, None)


async def open_staged(settings: Settings, keys: NodeKeys, change: KeyChange | None) -> OpenedState:
    """Open the database that a restore has built, with keys that are not on the disk yet. Raises PathmeshError."""
    return await _as_it_is(settings, None, "", change, keys)


async def _as_it_is(
    settings: Settings, watermark: Guard | None, watermark_error: str, change: KeyChange | None, keys: NodeKeys | None = None
) -> OpenedState:
    """Open the existing database. Raises UnavailableError `database-corrupt` if it cannot be used."""
    directory = settings.node.state_dir
    database = await Database.open(directory)
    try:
        loaded = await database.load()
        identity = _birth(loaded, watermark, change, settings)
        keys = keys or load_keys(settings)
        replica = _replica(identity, loaded, settings)
        epoch, clock = int.from_bytes(loaded.meta.get("epoch", b""), "big"), replica.fold.clock
        counter = clock.get(identity.actor, 0)
        previous = watermark or Guard(identity)
        check_keys(keys, identity, (*_admitted(replica, identity), *previous.members, *identity.bootstrap), settings.node.keys_dir)
        if decode_birth(loaded.meta["node"], settings) != identity:
            await database.put_meta({"node": encode_birth(identity)})
            reach("keys.adopted")
        members = tuple(replica.registry.active)
        # An older database may not know the current members. The members in the watermark file let the node reconnect.
        remembered = tuple(m for m in previous.members if m.name not in replica.registry.by_name)
        others = {m.name for m in (*members, *remembered)} - {identity.name}
        hint = _GOES_ON if others else _ALONE
        notices: tuple[Notice, ...] = ()
        if watermark is None:
            notices = (Notice(GUARD_MISSING, _guard_missing(directory, watermark_error), hint),)
        elif FROM_BACKUP in loaded.meta and await database.load_records(RESTORE_KIND):
            message = f"{database.path}: restored from the backup of {loaded.meta[FROM_BACKUP].decode()}"
            notices = (Notice(DATABASE_RESTORED, message, _HOST_STAYS),)
        elif not watermark.fits(epoch, clock):
            notices = (Notice(DATABASE_RESTORED, _restored(database, watermark, epoch, counter), hint),)
        restored = bool(notices) or previous.restored
        updated = Guard(
            identity,
            epoch=max(epoch, previous.epoch) + 1,
            least=counter,
            ceiling=max(counter + BLOCK, previous.ceiling),
            members=(*members, *remembered),
            restored=restored and bool(others),
            applied=previous.applied,
        )
        if restored:
            identity = msgspec.structs.replace(identity, bootstrap=updated.members)
        if FROM_BACKUP in loaded.meta or _is_copy(directory):
            notices += await _beside_original(directory, updated, keys)
        watermark_file = await _begin(database, updated, {})
    except BaseException:
        await database.close()
        raise
    return OpenedState(
        database,
        identity,
        keys,
        replica,
        loaded.meta,
        loaded.streams,
        updated.epoch,
        watermark_file,
        restored,
        notices,
        _is_copy(directory),
    )


def _is_copy(directory: Path) -> bool:
    return os.path.lexists(directory / COPY_MARKER)


async def _beside_original(directory: Path, watermark: Guard, keys: NodeKeys) -> tuple[Notice, ...]:
    """Mark this node as a copy and return the alarm, if another process answers with its key at its registered address."""
    from gossip.wire.clone_probe import answers

    own = next((member for member in watermark.members if member.name == watermark.birth.name), None)
    if own is None or not await asyncio.to_thread(answers, own.endpoint, keys):
        return ()
    try:
        atomic_file.write(directory / COPY_MARKER, b"")
    except OSError as error:
        raise UnavailableError(f"{directory / COPY_MARKER}: cannot be written: {error.strerror}", code=STATE_DIR) from None
    return (Notice(CLONE, f"this node is a clone: it came from a backup of {own.name}, which still runs at {own.endpoint}"),)


async def _anew(settings: Settings, watermark: Guard, damage: UnavailableError | None) -> OpenedState:
    """Create an empty database for the peers to fill. A damaged database is moved aside."""
    directory = settings.node.state_dir
    keys = load_keys(settings)
    own = next((m for m in watermark.members if m.actor == watermark.birth.actor), None)
    if own is not None and own.curve_key != keys.mesh_public:
        raise _mismatch(directory, "the keys", "other keys")
    check_keys(keys, watermark.birth, watermark.members, settings.node.keys_dir)
    cause = damage.message if damage is not None else f"{directory / FILE_NAME}: the database is gone"
    if not watermark.others:
        raise UnavailableError(
            f"{cause}; this node is alone in its cluster, so no peer has a copy",
            code=DATABASE_CORRUPT if damage is not None else DATABASE_LOST,
            hint=f"Keep the file and restore a backup. To start over instead, run {set_aside(settings.node)} on this host, "
            f"then `pathmesh init --name {watermark.birth.name}`.",
        )
    notice = Notice(DATABASE_LOST, f"{cause}: a new one was made", _GOES_ON)
    # A journal that outlived its database would be replayed into the new one.
    left_over = any((directory / f"{FILE_NAME}{part}").exists() for part in ("-wal", "-shm"))
    quarantined = Database.quarantine(directory, cause) if left_over or damage is not None else None
    if damage is not None:
        notice = Notice(DATABASE_DAMAGED, f"{cause}: it is kept as {quarantined}, and a new one was made", _GOES_ON)
    identity = msgspec.structs.replace(watermark.birth, bootstrap=watermark.members)
    updated = msgspec.structs.replace(watermark, birth=identity, epoch=watermark.epoch + 1, least=0, restored=True)
    notices = (notice, *(await _beside_original(directory, updated, keys) if _is_copy(directory) else ()))
    database = await Database.open(directory)
    try:
        watermark_file = await _begin(database, updated, {"node": encode_birth(identity)})
    except BaseException:
        await database.close()
        raise
    return OpenedState(
        database,
        identity,
        keys,
        Replica(identity.cluster_id, verify),
        {},
        {},
        updated.epoch,
        watermark_file,
        True,
        notices,
        _is_copy(directory),
    )


async def _begin(database: Database, watermark: Guard, meta: dict[str, bytes]) -> Keeper:
    """Durably record the epoch. The database is written first, because a watermark that is ahead implies an outdated database."""
    await database.put_meta({**meta, "epoch": watermark.epoch.to_bytes(8, "big")})
    write_guard(database.path.parent, watermark)
    return Keeper(database.path.parent, watermark)


def load_keys(settings: Settings) -> NodeKeys:
    """Load the keys of an existing node. If they are missing, the error's hint explains how to recover."""
    try:
        return NodeKeys.load(settings.node.keys_dir)
    except UsageError as error:
        if error.code != KEY_MISSING:
            raise
        hint = f"Restore a backup of this node. If you have none, run {set_aside(settings.node)} on this host and let it join again."
        raise UsageError(error.message, code=error.code, hint=hint) from None


def check_keys(keys: NodeKeys, birth: Birth, known: Iterable[Member], directory: Path) -> None:
    """Raise UsageError unless the node is registered with these keys.

    With other keys, the node would acknowledge edits that no peer accepts.
    """
    members = list(known)
    own = [member for member in members if member.actor == birth.actor]
    if birth.actor == successor_actor(birth.name, keys.signing_public, keys.mesh_public):
        return
    for file, key in ((SIGNING_FILE, keys.signing_public), (MESH_FILE, keys.mesh_public)):
        holders = [member for member in members if key in (member.signing_key, member.curve_key)]
        if (own or holders) and not any(member in own for member in holders):
            detail = f": it is {'an older one' if holders[0].name == birth.name else 'that'} of {holders[0].name}" if holders else ""
            raise UsageError(f"{directory / file}: not the key that {birth.name} is registered with{detail}", code=KEY_FOREIGN)


def _admitted(replica: Replica, birth: Birth) -> list[Member]:
    """Return the member records in the edits that admitted this node."""
    edits = (replica.signed(author.by) for author in replica.authors.get(birth.actor, ()))
    return [member for signed in edits if signed is not None for member in registered(signed.edit.changes)]


def _birth(loaded: Loaded, watermark: Guard | None, change: KeyChange | None, settings: Settings) -> Birth:
    record = loaded.meta.get("node")
    if record is None and watermark is not None:
        raise UnavailableError(f"{settings.node.state_dir / FILE_NAME}: the database is empty", code=DATABASE_CORRUPT)
    identity = reborn(decode_birth(record, settings), change)
    if watermark is not None and (watermark.birth.actor, watermark.birth.cluster_id) != (identity.actor, identity.cluster_id):
        raise _mismatch(settings.node.state_dir, f"the database of {identity.name}", f"the node {watermark.birth.name}")
    return identity


def _replica(birth: Birth, loaded: Loaded, settings: Settings) -> Replica:
    try:
        checkpoint = decode_base(loaded.base) if loaded.base is not None else None
        return Replica(birth.cluster_id, verify, (decode_edit(raw) for raw in loaded.log), checkpoint)
    except (EditError, ValueError) as error:
        raise UnavailableError(
            f"{settings.node.state_dir}: the log of edits is damaged: {error}",
            code=DATABASE_CORRUPT,
        ) from None


def _mismatch(directory: Path, actual: str, expected: str) -> UsageError:
    return UsageError(
        f"{directory}/{GUARD_NAME}: guards {expected}, not {actual} here",
        code=GUARD_MISMATCH,
    )


def _guard_missing(directory: Path, watermark_error: str) -> str:
    detail = f"cannot be used ({watermark_error})" if watermark_error else "is missing"
    return f"{directory / GUARD_NAME}: the guard file {detail}; without it nobody can tell whether the database is the newest"


def _restored(database: Database, watermark: Guard, epoch: int, counter: int) -> str:
    if epoch < watermark.epoch:
        why = f"it was started {epoch} times, this node {watermark.epoch} times"
    elif counter < watermark.least:
        why = f"it has {counter} edits of this node, which had made {watermark.least} at least"
    elif counter > watermark.ceiling:
        why = f"it has {counter} edits of this node, for which {watermark.ceiling} were noted at most"
    else:
        why = "it lacks edits that this host has had in effect"
    return f"{database.path}: an older copy was put back: {why}"

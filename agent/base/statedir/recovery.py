"""Opening the state directory at startup, and recovering when part of it is lost, damaged or out of date.

| database | watermark file | result |
|--|--|--|
| consistent | consistent | a normal start |
| older than the watermark | present | the node writes under a new actor and fetches the missing edits: `database-restored` |
| missing | present | a new database is created with the same identity, and peers fill it: `database-lost` |
| unreadable | any | startup fails, and nothing is moved: `database-failed` |
| damaged, at two attempts | present | the database is moved aside, then treated as missing: `database-damaged` |
| present | missing or damaged | the database may be out of date, so it is treated as restored: `guard-missing` |
| from `pathmesh restore` | from the same restore | treated as restored |
| from another node | present | startup fails, because one of the two files was copied |
| missing | missing | the node is not a member |

The only member of a cluster has no peers that could fill a new database, so it does not start without its old database.
In every case, the node becomes a read-only copy if its original answers (`agent.base.statedir.clone_guard`).

Each start stores the node's mode in both files, so that it outlasts the loss of either one and of the settings file.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

import msgspec

from agent.base.settings.schema import Settings
from agent.base.statedir.applied_clock import RESTORE_KIND, TASKS_RESUMED
from agent.base.statedir.clone_guard import detect_original, is_marked_copy
from agent.base.statedir.key_change import KeyChange, identity_after_change, install_decided_keys, watermark_after_change
from agent.base.statedir.node_identity import (
    NodeIdentity,
    decode_node_identity,
    encode_node_identity,
    not_a_member_error,
    set_aside_command,
)
from agent.base.statedir.restore_swap import finish_if_interrupted
from agent.base.statedir.watermark import (
    COUNTER_BLOCK,
    WATERMARK_FILE,
    Watermark,
    WatermarkDamaged,
    WatermarkFile,
    read_watermark,
    write_watermark,
)
from apply.config.login_portals import IMPORT_COMPLETE, IMPORT_STARTED, PORTAL_RECORD_KIND
from apply.reconcile.journal_store import JOURNAL_KIND
from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import MESH_FILE, SIGNING_FILE, NodeKeys
from store.codes.finding import Finding
from store.codes.node_lifecycle import (
    DATABASE_CORRUPT,
    DATABASE_DAMAGED,
    DATABASE_LOST,
    DATABASE_RESTORED,
    GUARD_MISMATCH,
    GUARD_MISSING,
    KEY_MISSING,
)
from store.codes.revocation import KEY_FOREIGN
from store.database.files import database_exists, require_readable
from store.database.sqlite import DATABASE_FILE_NAME, Database, StoredState
from store.errors import UnavailableError, UsageError
from store.failpoints import failpoint
from store.replica.auth.key_rotation import successor_actor
from store.replica.auth.members import Member, registered_members
from store.replica.checkpoint import decode_checkpoint
from store.replica.edits import EditError, decode_edit
from store.replica.replica import Replica
from store.shell import shell_command
from store.threads import run_in_thread

BACKUP_META_KEY = "backup"
"""The `meta` key that marks a database as restored from a backup. Its value is the time of the backup."""
MODE_META_KEY = "mode"
"""The `meta` key with the value of `multipath.mode` that was last in effect."""
_FROM_BACKUP_HINT = (
    "The node fetches newer changes from the other nodes. If it still reports `prune-deferred` after that, review "
    "`pathmesh render --diff`, then run `pathmesh apply --now --allow-removals`"
)
_NO_PEERS_HINT = (
    "Later changes are lost, because no other node has them. Host settings that would be removed as a result are kept "
    "until you run `pathmesh apply --now --allow-removals`"
)
_RECOVERS_HINT = (
    "No action is required. The node fetches the missing changes from the other nodes, and its next change IDs have a new prefix"
)


@dataclass(frozen=True, slots=True)
class OpenedState:
    """The node's persistent state, opened and verified.

    `restored` means that the node may have lost its own edits, so new edits must not reuse their counters.
    """

    database: Database
    identity: NodeIdentity
    keys: NodeKeys
    replica: Replica
    meta: dict[str, bytes]
    streams: dict[str, bytes]
    epoch: int
    watermark_file: WatermarkFile
    restored: bool
    notices: tuple[Finding, ...] = ()
    is_copy: bool = False
    """Whether this node has ever found its original running. See `agent.features.membership.restored_copy`."""

    @property
    def mode(self) -> str:
        """The value of `multipath.mode` that is in effect."""
        return str(self.watermark_file.watermark.mode)


async def open_state(settings: Settings) -> OpenedState:
    """Open the database, the keys and the watermark file, and durably record a new boot epoch.

    Raises PathmeshError if the node cannot start.
    """
    directory = settings.node.state_dir
    finish_if_interrupted(settings)
    watermark, watermark_error = None, ""
    try:
        watermark = read_watermark(directory)
    except WatermarkDamaged as error:
        watermark_error = str(error)
    change = install_decided_keys(settings.node.keys_dir)
    watermark = watermark and watermark_after_change(watermark, change)
    damage = None
    if database_exists(directory / DATABASE_FILE_NAME):
        for _ in range(2):  # SQLite reports a read error as damage, so a new connection must confirm it
            try:
                return await _open_existing(settings, watermark, watermark_error, change)
            except UnavailableError as error:
                if error.code != DATABASE_CORRUPT:
                    raise
                damage = error
            await run_in_thread(require_readable, directory / DATABASE_FILE_NAME)
    if watermark is None:
        raise damage or not_a_member_error(settings)  # without creating an empty database that could be mistaken for a node's
    return await _recreate_database(settings, watermark, damage)


async def open_staged(settings: Settings, keys: NodeKeys, change: KeyChange | None) -> OpenedState:
    """Open the database that a restore has built, with keys that are not on the disk yet. Raises PathmeshError."""
    return await _open_existing(settings, None, "", change, keys)


async def _open_existing(
    settings: Settings, watermark: Watermark | None, watermark_error: str, change: KeyChange | None, keys: NodeKeys | None = None
) -> OpenedState:
    """Open the existing database. Raises UnavailableError `database-corrupt` if it cannot be used."""
    directory = settings.node.state_dir
    database = await Database.open(directory)
    try:
        loaded = await database.load()
        identity = _load_identity(loaded, watermark, change, settings)
        is_staged = keys is not None
        keys = keys or load_keys(settings)
        replica = _load_replica(identity, loaded, settings)
        epoch, clock = int.from_bytes(loaded.meta.get("epoch", b""), "big"), replica.registers.clock
        counter = clock.get(identity.actor, 0)
        previous = watermark or Watermark(identity)
        check_keys(keys, identity, (*_admission_records(replica, identity), *previous.members, *identity.bootstrap), settings.node.keys_dir)
        if decode_node_identity(loaded.meta["node"], settings) != identity:
            await database.put_meta({"node": encode_node_identity(identity)})
            failpoint("keys.adopted")
        members = tuple(replica.registry.active)
        # An older database may not know the current members. The members in the watermark file let the node reconnect.
        remembered = tuple(m for m in previous.members if m.name not in replica.registry.by_name)
        others = {m.name for m in (*members, *remembered)} - {identity.name}
        hint = _RECOVERS_HINT if others else _NO_PEERS_HINT
        notices: tuple[Finding, ...] = ()
        resumed = False
        if watermark is None:
            notices = (Finding(GUARD_MISSING, _watermark_missing_message(directory, watermark_error), hint),)
        elif BACKUP_META_KEY in loaded.meta and (marker := await database.load_records(RESTORE_KIND)):
            message = f"{database.path}: restored from the backup of {loaded.meta[BACKUP_META_KEY].decode()}"
            notices = (Finding(DATABASE_RESTORED, message, _FROM_BACKUP_HINT),)
            rolled_back_again = not msgspec.structs.replace(watermark, restored=True).is_consistent_with(epoch, clock)
            resumed = marker.get(RESTORE_KIND) == TASKS_RESUMED and not rolled_back_again
        elif not watermark.is_consistent_with(epoch, clock):
            notices = (Finding(DATABASE_RESTORED, _rollback_message(database, watermark, epoch, counter), hint),)
        restored = (bool(notices) and not resumed) or previous.restored
        updated = Watermark(
            identity,
            epoch=max(epoch, previous.epoch) + 1,
            least=counter,
            ceiling=max(counter + COUNTER_BLOCK, previous.ceiling),
            members=(*members, *remembered),
            restored=restored and bool(others),
            applied=previous.applied,
            mode=known_mode(settings, watermark, loaded.meta) or await _mode_before_upgrade(database, epoch),
        )
        if restored:
            identity = msgspec.structs.replace(identity, bootstrap=updated.members)
        if not is_staged:
            notices += await detect_original(settings, updated, keys)
        if not epoch:
            await _skip_portal_import(database)
        watermark_file = await _start_epoch(database, updated, {})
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
        is_marked_copy(directory),
    )


def known_mode(settings: Settings, watermark: Watermark | None, meta: Mapping[str, bytes]) -> str | None:
    """Return the mode in the settings, or else the stored one. The watermark file is never older than the database."""
    if settings.multipath.mode is not None:
        return settings.multipath.mode
    if watermark is not None and watermark.mode is not msgspec.UNSET:
        return watermark.mode
    return meta[MODE_META_KEY].decode() if MODE_META_KEY in meta else None


async def _mode_before_upgrade(database: Database, epoch: int) -> str:
    """Return the mode of a node that has none in its settings, and whose release stored none.

    Such a node has managed its host, unless the upgrade has also replaced the settings file. A managing agent records its first
    apply at once, and only a restore deletes that record.
    """
    may_have_managed = await database.load_records(JOURNAL_KIND) or await database.load_records(RESTORE_KIND)
    return "manage" if may_have_managed or epoch == 0 else "monitor"


async def _recreate_database(settings: Settings, watermark: Watermark, damage: UnavailableError | None) -> OpenedState:
    """Create an empty database for the peers to fill. A damaged database is moved aside."""
    directory = settings.node.state_dir
    keys = load_keys(settings)
    own = next((m for m in watermark.members if m.actor == watermark.birth.actor), None)
    if own is not None and own.curve_key != keys.mesh_public:
        raise _mismatch_error(directory, "the keys", "other keys")
    check_keys(keys, watermark.birth, watermark.members, settings.node.keys_dir)
    cause = damage.message if damage is not None else f"{directory / DATABASE_FILE_NAME}: the database is missing"
    if not watermark.others:
        raise UnavailableError(
            f"{cause}, and the cluster has no other node with a copy",
            code=DATABASE_CORRUPT if damage is not None else DATABASE_LOST,
            hint=f"Keep the file and restore a backup. To start over instead, run {set_aside_command(settings.node)} on this host, "
            f"then `{shell_command('pathmesh', 'init', '--name', watermark.birth.name)}`",
        )
    notice = Finding(DATABASE_LOST, f"{cause}, so a new database was created", _RECOVERS_HINT)
    # A journal that outlived its database would be replayed into the new one.
    left_over = any((directory / f"{DATABASE_FILE_NAME}{part}").exists() for part in ("-wal", "-shm"))
    quarantined = Database.quarantine(directory, cause) if left_over or damage is not None else None
    if damage is not None:
        notice = Finding(DATABASE_DAMAGED, f"{cause} (the file was moved to {quarantined}, and a new database was created)", _RECOVERS_HINT)
    identity = msgspec.structs.replace(watermark.birth, bootstrap=watermark.members)
    mode = known_mode(settings, watermark, {}) or "manage"
    updated = msgspec.structs.replace(watermark, birth=identity, epoch=watermark.epoch + 1, least=0, restored=True, mode=mode)
    notices = (notice, *await detect_original(settings, updated, keys))
    database = await Database.open(directory)
    try:
        await _skip_portal_import(database)
        watermark_file = await _start_epoch(database, updated, {"node": encode_node_identity(identity)})
    except BaseException:
        await database.close()
        raise
    return OpenedState(
        database,
        identity,
        keys,
        Replica(identity.cluster_id, verify_signature),
        {},
        {},
        updated.epoch,
        watermark_file,
        True,
        notices,
        is_marked_copy(directory),
    )


async def _skip_portal_import(database: Database) -> None:
    """Keep a database on which no agent has run from importing the configured iSCSI portals as allowed. That import is for upgrades."""
    await database.change_records(PORTAL_RECORD_KIND, {IMPORT_STARTED: b"", IMPORT_COMPLETE: b""})


async def _start_epoch(database: Database, watermark: Watermark, meta: dict[str, bytes]) -> WatermarkFile:
    """Durably record the epoch. The database is written first, because a watermark that is ahead implies an outdated database."""
    await database.put_meta({**meta, "epoch": watermark.epoch.to_bytes(8, "big"), MODE_META_KEY: str(watermark.mode).encode()})
    write_watermark(database.path.parent, watermark)
    return WatermarkFile(database.path.parent, watermark, database.pending)


def load_keys(settings: Settings) -> NodeKeys:
    """Load the keys of an existing node. If they are missing, the error's hint explains how to recover."""
    try:
        return NodeKeys.load(settings.node.keys_dir)
    except UsageError as error:
        if error.code != KEY_MISSING:
            raise
        hint = (
            f"Restore a backup of this node. If you have none, "
            f"run {set_aside_command(settings.node)} on this host and join the cluster again"
        )
        raise UsageError(error.message, code=error.code, hint=hint) from None


def check_keys(keys: NodeKeys, identity: NodeIdentity, records: Iterable[Member], directory: Path) -> None:
    """Raise UsageError unless the node is registered with these keys.

    With other keys, the node would acknowledge edits that no peer accepts.
    """
    members = list(records)
    own = [member for member in members if member.actor == identity.actor]
    if identity.actor == successor_actor(identity.name, keys.signing_public, keys.mesh_public):
        return
    for file, key in ((SIGNING_FILE, keys.signing_public), (MESH_FILE, keys.mesh_public)):
        holders = [member for member in members if key in (member.signing_key, member.curve_key)]
        if (own or holders) and not any(member in own for member in holders):
            detail = f" (it is {'an older' if holders[0].name == identity.name else 'the'} key of {holders[0].name})" if holders else ""
            raise UsageError(f"{directory / file}: not the key that {identity.name} is registered with{detail}", code=KEY_FOREIGN)


def _admission_records(replica: Replica, identity: NodeIdentity) -> list[Member]:
    """Return the member records in the edits that admitted this node."""
    edits = (replica.signed(author.by) for author in replica.authors.get(identity.actor, ()))
    return [member for signed in edits if signed is not None for member in registered_members(signed.edit.changes)]


def _load_identity(loaded: StoredState, watermark: Watermark | None, change: KeyChange | None, settings: Settings) -> NodeIdentity:
    record = loaded.meta.get("node")
    if record is None and watermark is not None:
        raise UnavailableError(f"{settings.node.state_dir / DATABASE_FILE_NAME}: the database is empty", code=DATABASE_CORRUPT)
    identity = identity_after_change(decode_node_identity(record, settings), change)
    if watermark is not None and (watermark.birth.actor, watermark.birth.cluster_id) != (identity.actor, identity.cluster_id):
        raise _mismatch_error(settings.node.state_dir, f"the database of {identity.name}", f"the node {watermark.birth.name}")
    return identity


def _load_replica(identity: NodeIdentity, loaded: StoredState, settings: Settings) -> Replica:
    try:
        checkpoint = decode_checkpoint(loaded.checkpoint) if loaded.checkpoint is not None else None
        return Replica(identity.cluster_id, verify_signature, (decode_edit(raw) for raw in loaded.log), checkpoint)
    except (EditError, ValueError) as error:
        raise UnavailableError(f"{settings.node.state_dir}: the change log is damaged: {error}", code=DATABASE_CORRUPT) from None


def _mismatch_error(directory: Path, actual: str, expected: str) -> UsageError:
    return UsageError(
        f"{directory}/{WATERMARK_FILE}: the guard file belongs to {expected}, not to {actual} on this host", code=GUARD_MISMATCH
    )


def _watermark_missing_message(directory: Path, watermark_error: str) -> str:
    detail = f"cannot be used ({watermark_error})" if watermark_error else "is missing"
    return f"{directory / WATERMARK_FILE}: the guard file {detail}, so the agent cannot verify that the database is up to date"


def _rollback_message(database: Database, watermark: Watermark, epoch: int, counter: int) -> str:
    if epoch < watermark.epoch:
        why = f"it records {epoch} agent starts, but this node has started {watermark.epoch} times"
    elif counter < watermark.least:
        why = f"it contains {counter} changes by this node, which has made at least {watermark.least}"
    elif counter > watermark.ceiling:
        why = f"it contains {counter} changes by this node, but the guard file records at most {watermark.ceiling}"
    else:
        why = "it is missing changes that this host has already applied"
    return f"{database.path} was replaced by an older copy: {why}"

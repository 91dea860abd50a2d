"""The first phase of a restore: build the node from its backup in a staging directory, and verify it by opening it.

`agent.base.statedir.restore_swap` then puts the staged files in place.
"""

import asyncio
import os
import shutil
import sqlite3
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import msgspec
from sqlalchemy.exc import OperationalError, SQLAlchemyError

from agent.base.settings.schema import Settings
from agent.base.statedir.applied_clock import RESTORE_KIND
from agent.base.statedir.backup_format import BackupLabel, damaged_backup_error, unpack_backup
from agent.base.statedir.key_change import keys_from_files, read_key_change
from agent.base.statedir.node_identity import set_aside_command
from agent.base.statedir.recovery import BACKUP_META_KEY, OpenedState, known_mode, open_staged
from agent.base.statedir.restore_swap import RESTORE_PREPARING_DIR, commit_restore, finish_restore, read_key_files
from agent.base.statedir.watermark import Watermark, WatermarkDamaged, read_watermark, write_watermark
from gossip.wire.keys import NodeKeys
from store import atomic_file
from store.codes.node_lifecycle import ALREADY_RUNNING, DATABASE_CORRUPT, STATE_DIR
from store.database.export import TableRow, import_rows, open_snapshot
from store.database.files import lock_directory
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import PathmeshError, UnavailableError, UsageError, escape_unprintable
from store.failpoints import failpoint

UNRESTORED_RECORD_KINDS = ("applied", "apply", "apply.maps", "apply.owned", "host", "in-effect", "since", "token")
"""The kinds of records that are not restored.

Most describe a past state of the host: an old journal would be rolled back on it, or an old purge carried out. The ownership file
on the host records what Pathmesh manages. A token may have been used or revoked since the backup.
"""


class RestoredNode(NamedTuple):
    """The result of a restore. `previous` is the directory with the previous files, if any."""

    label: BackupLabel
    previous: Path | None
    mode: str


def restore_node(settings: Settings, source: Path, *, was_managed: bool = False) -> RestoredNode:
    """Restore this node from a backup. Raises PathmeshError.

    `was_managed` means that the host has a valid ownership file. That decides the mode if nothing else does.
    """
    try:
        if source.exists() and not source.is_file():
            raise OSError(0, "not a regular file")
        with source.open("rb") as file:
            label, keys, rows = unpack_backup(file)
            with lock_directory(_require_owner(settings.node.state_dir)):
                earlier = finish_restore(settings)
                try:
                    chosen_keys, mode = _prepare(settings, source, label, keys, rows, was_managed=was_managed)
                    previous_dir = commit_restore(settings, label, chosen_keys)
                finally:
                    shutil.rmtree(settings.node.state_dir / RESTORE_PREPARING_DIR, ignore_errors=True)
                return RestoredNode(label, earlier or previous_dir, mode)
    except OSError as error:
        raise UsageError(f"{source}: cannot be read: {error.strerror}", code="file-unreadable", hint="Specify a backup file") from None
    except UnavailableError as error:
        if error.code == ALREADY_RUNNING:
            error.hint = "Run `systemctl stop pathmesh` on this host to stop the agent first. Nothing was changed"
        raise


def _require_owner(state: Path) -> Path:
    """Require that the current user owns the state directory. The agent could not read another user's files of mode 0600."""
    with suppress(OSError):
        if (owner := state.stat().st_uid) != os.geteuid():
            raise UsageError(f"{state} belongs to uid {owner}; nothing was changed", code=STATE_DIR, hint="Run the command as that user")
    return state


def _prepare(
    settings: Settings, source: Path, label: BackupLabel, keys: dict[str, bytes], rows: Iterable[TableRow], *, was_managed: bool
) -> tuple[dict[str, bytes], str]:
    """Build and verify the database and the watermark file. Return the key files to install, which are only in memory, and the mode."""
    state = settings.node.state_dir
    staging = state / RESTORE_PREPARING_DIR
    try:
        staging.mkdir(0o700)
        import_rows(staging / DATABASE_FILE_NAME, label.revision, filter(_should_restore, rows))
        with open_snapshot(staging / DATABASE_FILE_NAME) as backup:
            mode = known_mode(settings, _current_watermark(settings), backup.meta) or ("manage" if was_managed else None)
        staged = replace(settings, node=replace(settings.node, state_dir=staging, keys_dir=staging))
        opened = asyncio.run(_verify_staged(staged.with_mode(mode), label, keys))
        chosen, actors = _choose_keys(settings, opened, keys)
        write_watermark(staging, _merged_watermark(settings, opened, actors))
        if mode is None:
            raise _unknown_mode_error(source)
        atomic_file.make_directory(settings.node.keys_dir, 0o700)  # the agent cannot create it under its systemd unit
        failpoint("restore.prepared")
    except OSError as error:
        raise UnavailableError(f"{error.filename or state}: {error.strerror}; nothing was changed", code=STATE_DIR) from None
    except sqlite3.Error as error:
        raise UnavailableError(f"{state}: {error}; nothing was changed", code=STATE_DIR) from None
    except OperationalError as error:
        raise UnavailableError(f"{state}: {error.orig}; nothing was changed", code=STATE_DIR) from None
    except (SQLAlchemyError, ValueError) as error:
        raise damaged_backup_error(source, escape_unprintable(getattr(error, "orig", error)).replace(f"{staging}/", "")) from None
    return chosen, mode


def _unknown_mode_error(source: Path) -> UsageError:
    return UsageError(
        f"neither {source}, the settings nor this host's files show whether the node managed its host; nothing was changed",
        code="mode-unknown",
        hint="Repeat the command with --monitor, which never changes this host, or with --manage, which applies the configuration to it",
    )


def _current_watermark(settings: Settings) -> Watermark | None:
    with suppress(WatermarkDamaged):
        return read_watermark(settings.node.state_dir)
    return None


def _should_restore(row: TableRow) -> bool:
    table, values = row
    return not (
        (table == "records" and values.get("kind") in UNRESTORED_RECORD_KINDS)
        or (table == "meta" and values.get("name") == BACKUP_META_KEY)
    )


async def _verify_staged(settings: Settings, label: BackupLabel, keys: dict[str, bytes]) -> OpenedState:
    """Open the staged database, mark it as restored and close it. Raises ValueError if a node could not start from it."""
    try:
        opened = await open_staged(settings, *keys_from_files(keys))
    except PathmeshError as error:
        if isinstance(error, UsageError) or error.code == DATABASE_CORRUPT:
            raise ValueError(error.message) from None
        raise
    try:
        await opened.database.put_meta({BACKUP_META_KEY: label.made.encode()})
        await opened.database.change_records(RESTORE_KIND, {RESTORE_KIND: b""})
    finally:
        await opened.database.close()
    return opened


def _choose_keys(settings: Settings, opened: OpenedState, keys: dict[str, bytes]) -> tuple[dict[str, bytes], set[bytes]]:
    """Return the key files to install and this node's actors. Keys that replaced those of the backup are kept."""
    directory, actor = settings.node.keys_dir, opened.identity.actor
    current = change = None
    with suppress(UsageError):  # the keys may be lost or damaged, which is what the backup is for
        current = NodeKeys.load(directory)
        change = read_key_change(directory)
    if change is not None and actor in (change.former, change.actor if change.decided else None):
        return read_key_files(directory), {change.former, change.actor}
    if current is not None and current.signing_public != opened.keys.signing_public:
        raise _other_node_error(settings, opened, f"{directory} contains other keys")
    return keys, {actor}


def _merged_watermark(settings: Settings, opened: OpenedState, actors: set[bytes]) -> Watermark:
    """Return the staged watermark merged with the current one, whose values must never go backwards."""
    staged = opened.watermark_file.watermark
    current = _current_watermark(settings) or staged
    if current.birth.actor not in actors:
        raise _other_node_error(
            settings, opened, f"{settings.node.state_dir} belongs to {current.birth.name} of cluster {current.birth.cluster_name}"
        )
    members = tuple({member.name: member for member in (*staged.members, *current.members)}.values())
    epoch, ceiling = max(staged.epoch, current.epoch), max(staged.ceiling, current.ceiling)
    return msgspec.structs.replace(staged, epoch=epoch, ceiling=ceiling, members=members, restored=True, applied=current.applied)


def _other_node_error(settings: Settings, opened: OpenedState, detail: str) -> UsageError:
    return UsageError(
        (
            f"{detail}, but the backup belongs to another identity, {opened.identity.name} of "
            f"cluster {opened.identity.cluster_name}; nothing was changed"
        ),
        code="other-node",
        hint=(
            f"Use this node's newest backup. To replace this node with the node in the backup, "
            f"first run {set_aside_command(settings.node)} on this host"
        ),
    )

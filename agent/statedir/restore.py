"""The first phase of a restore: build the node from its backup in a staging directory, and verify it by opening it.

`agent.statedir.restore_swap` then puts the staged files in place.
"""

import asyncio
import os
import shutil
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import msgspec
from sqlalchemy.exc import OperationalError, SQLAlchemyError

from agent.settings.file import Settings
from agent.statedir.applied_clock import RESTORE_KIND
from agent.statedir.backup_format import Label, damaged, unpacked
from agent.statedir.key_change import keys_in, read_change
from agent.statedir.new_identity_hints import set_aside
from agent.statedir.recovery import FROM_BACKUP, OpenedState, open_staged
from agent.statedir.restore_swap import PREPARING, finish, key_files, swap
from agent.statedir.watermark import Guard, GuardDamaged, read_guard, write_guard
from gossip.wire.keys import NodeKeys
from store import atomic_file
from store.codes.files import ALREADY_RUNNING, DATABASE_CORRUPT, STATE_DIR
from store.database.export import Row, fill
from store.database.sqlite import FILE_NAME, lock_directory
from store.errors import PathmeshError, UnavailableError, UsageError, one_line
from store.failpoints import reach

OUTDATED = ("applied", "apply", "apply.maps", "apply.owned", "host", "in-effect", "since", "token")
"""The kinds of records that are not restored.

Most describe a past state of the host: an old journal would be rolled back on it, or an old purge carried out. The ownership file
on the host records what Pathmesh manages. A token may have been used or revoked since the backup.
"""


def restore(settings: Settings, source: Path) -> tuple[Label, Path | None]:
    """Restore this node from a backup. Returns the backup's label and the directory with the previous files, if any.

    Raises PathmeshError.
    """
    try:
        if source.exists() and not source.is_file():
            raise OSError(0, "it is no regular file")
        with source.open("rb") as file:
            label, keys, rows = unpacked(file)
            with lock_directory(_own(settings.node.state_dir)):
                earlier = finish(settings)
                try:
                    previous_dir = swap(settings, label, _prepare(settings, source, label, keys, rows))
                finally:
                    shutil.rmtree(settings.node.state_dir / PREPARING, ignore_errors=True)
                return label, earlier or previous_dir
    except OSError as error:
        raise UsageError(f"{source}: cannot be read: {error.strerror}", code="file-unreadable", hint="name a backup's file") from None
    except UnavailableError as error:
        if error.code == ALREADY_RUNNING:
            error.hint = "stop the agent first: run `systemctl stop pathmesh` on this host; nothing was changed"
        raise


def _own(state: Path) -> Path:
    """Require that the current user owns the state directory. The agent could not read another user's files of mode 0600."""
    with suppress(OSError):
        if (owner := state.stat().st_uid) != os.geteuid():
            raise UsageError(f"{state}: belongs to uid {owner}; nothing was changed", code=STATE_DIR, hint="run it as that user")
    return state


def _prepare(settings: Settings, source: Path, label: Label, keys: dict[str, bytes], rows: Iterable[Row]) -> dict[str, bytes]:
    """Build and verify the database and the watermark file. Return the key files to install, which stay in memory until then."""
    state = settings.node.state_dir
    staging = state / PREPARING
    try:
        staging.mkdir(0o700)
        fill(staging / FILE_NAME, label.revision, filter(_comes_back, rows))
        opened = asyncio.run(_try_out(replace(settings, node=replace(settings.node, state_dir=staging, keys_dir=staging)), label, keys))
        chosen, actors = _choose_keys(settings, opened, keys)
        write_guard(staging, _guard(settings, opened, actors))
        atomic_file.make_directory(settings.node.keys_dir, 0o700)  # the agent cannot create it under its systemd unit
        reach("restore.prepared")
    except OSError as error:
        raise UnavailableError(f"{error.filename or state}: {error.strerror}; nothing was changed", code=STATE_DIR) from None
    except OperationalError as error:
        raise UnavailableError(f"{state}: {error.orig}; nothing was changed", code=STATE_DIR) from None
    except (SQLAlchemyError, ValueError) as error:
        raise damaged(source, one_line(getattr(error, "orig", error)).replace(f"{staging}/", "")) from None
    return chosen


def _comes_back(row: Row) -> bool:
    table, values = row
    return not ((table == "records" and values.get("kind") in OUTDATED) or (table == "meta" and values.get("name") == FROM_BACKUP))


async def _try_out(settings: Settings, label: Label, keys: dict[str, bytes]) -> OpenedState:
    """Open the staged database, mark it as restored and close it. Raises ValueError if a node could not start from it."""
    try:
        opened = await open_staged(settings, *keys_in(keys))
    except PathmeshError as error:
        if isinstance(error, UsageError) or error.code == DATABASE_CORRUPT:
            raise ValueError(error.message) from None
        raise
    try:
        await opened.database.put_meta({FROM_BACKUP: label.made.encode()})
        await opened.database.change_records(RESTORE_KIND, {RESTORE_KIND: b""})
    finally:
        await opened.database.close()
    return opened


def _choose_keys(settings: Settings, opened: OpenedState, keys: dict[str, bytes]) -> tuple[dict[str, bytes], set[bytes]]:
    """Return the key files to install and this node's actors. Keys that replaced those of the backup are kept."""
    directory, actor = settings.node.keys_dir, opened.birth.actor
    current = change = None
    with suppress(UsageError):  # the keys may be lost or damaged, which is what the backup is for
        current = NodeKeys.load(directory)
        change = read_change(directory)
    if change is not None and actor in (change.former, change.actor if change.decided else None):
        return key_files(directory), {change.former, change.actor}
    if current is not None and current.signing_public != opened.keys.signing_public:
        raise _another(settings, opened, f"{directory}: holds other keys")
    return keys, {actor}


def _guard(settings: Settings, opened: OpenedState, actors: set[bytes]) -> Guard:
    """Return the staged watermark merged with the current one, whose values must never go backwards."""
    staged, current = opened.keeper.guard, None
    with suppress(GuardDamaged):
        current = read_guard(settings.node.state_dir)
    current = current or staged
    if current.birth.actor not in actors:
        raise _another(settings, opened, f"{settings.node.state_dir}: holds {current.birth.name} of cluster {current.birth.cluster_name}")
    members = tuple({member.name: member for member in (*staged.members, *current.members)}.values())
    epoch, ceiling = max(staged.epoch, current.epoch), max(staged.ceiling, current.ceiling)
    return msgspec.structs.replace(staged, epoch=epoch, ceiling=ceiling, members=members, restored=True, applied=current.applied)


def _another(settings: Settings, opened: OpenedState, detail: str) -> UsageError:
    return UsageError(
        f"{detail}; the backup is of another identity, {opened.birth.name} of cluster {opened.birth.cluster_name}; nothing was changed",
        code="other-node",
        hint=f"Use this node's newest backup. To replace this node with the other one, first run {set_aside(settings.node)} on this host.",
    )

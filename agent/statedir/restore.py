"""The first half of a restore: the node is built from its backup beside what is there, and opened once as an agent would."""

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
"""Kinds of records that do not come back. The host is not as they say: an old journal would be rolled back on it, a purge carried out;
the note on the host tells what is ours. A token may have been used or revoked since."""


def restore(settings: Settings, source: Path) -> tuple[Label, Path | None]:
    """Make this the node of a backup; returns its label, and where the former files are kept. Raises PathmeshError."""
    try:
        if source.exists() and not source.is_file():
            raise OSError(0, "it is no regular file")
        with source.open("rb") as file:
            label, keys, rows = unpacked(file)
            with lock_directory(_own(settings.node.state_dir)):
                earlier = finish(settings)
                try:
                    kept = swap(settings, label, _prepare(settings, source, label, keys, rows))
                finally:
                    shutil.rmtree(settings.node.state_dir / PREPARING, ignore_errors=True)
                return label, earlier or kept
    except OSError as fault:
        raise UsageError(f"{source}: cannot be read: {fault.strerror}", code="file-unreadable", hint="name a backup's file") from None
    except UnavailableError as fault:
        if fault.code == ALREADY_RUNNING:
            fault.hint = "stop the agent first: run `systemctl stop pathmesh` on this host; nothing was changed"
        raise


def _own(state: Path) -> Path:
    """Files of mode 0600 that another user makes would be of no use to the agent."""
    with suppress(OSError):
        if (owner := state.stat().st_uid) != os.geteuid():
            raise UsageError(f"{state}: belongs to uid {owner}; nothing was changed", code=STATE_DIR, hint="run it as that user")
    return state


def _prepare(settings: Settings, source: Path, label: Label, keys: dict[str, bytes], rows: Iterable[Row]) -> dict[str, bytes]:
    """Build and verify the database and the guard file. Return the key files to install, which stay in memory until then."""
    state = settings.node.state_dir
    new = state / PREPARING
    try:
        new.mkdir(0o700)
        fill(new / FILE_NAME, label.revision, filter(_comes_back, rows))
        opened = asyncio.run(_try_out(replace(settings, node=replace(settings.node, state_dir=new, keys_dir=new)), label, keys))
        chosen, actors = _choose_keys(settings, opened, keys)
        write_guard(new, _guard(settings, opened, actors))
        atomic_file.make_directory(settings.node.keys_dir, 0o700)  # under its unit the agent could not
        reach("restore.prepared")
    except OSError as fault:
        raise UnavailableError(f"{fault.filename or state}: {fault.strerror}; nothing was changed", code=STATE_DIR) from None
    except OperationalError as fault:
        raise UnavailableError(f"{state}: {fault.orig}; nothing was changed", code=STATE_DIR) from None
    except (SQLAlchemyError, ValueError) as fault:
        raise damaged(source, one_line(getattr(fault, "orig", fault)).replace(f"{new}/", "")) from None
    return chosen


def _comes_back(row: Row) -> bool:
    table, values = row
    return not ((table == "records" and values.get("kind") in OUTDATED) or (table == "meta" and values.get("name") == FROM_BACKUP))


async def _try_out(settings: Settings, label: Label, keys: dict[str, bytes]) -> OpenedState:
    """Open it, mark it as restored, and close it. ValueError if it is no node that starts."""
    try:
        opened = await open_staged(settings, *keys_in(keys))
    except PathmeshError as fault:
        if isinstance(fault, UsageError) or fault.code == DATABASE_CORRUPT:
            raise ValueError(fault.message) from None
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
    present = change = None
    with suppress(UsageError):  # lost or damaged: what a backup is for
        present = NodeKeys.load(directory)
        change = read_change(directory)
    if change is not None and actor in (change.former, change.actor if change.decided else None):
        return key_files(directory), {change.former, change.actor}
    if present is not None and present.signing_public != opened.keys.signing_public:
        raise _another(settings, opened, f"{directory}: holds other keys")
    return keys, {actor}


def _guard(settings: Settings, opened: OpenedState, actors: set[bytes]) -> Guard:
    """With all that the present guard remembers: none of that may go back."""
    guard, present = opened.keeper.guard, None
    with suppress(GuardDamaged):
        present = read_guard(settings.node.state_dir)
    present = present or guard
    if present.birth.actor not in actors:
        raise _another(settings, opened, f"{settings.node.state_dir}: holds {present.birth.name} of cluster {present.birth.cluster_name}")
    members = tuple({member.name: member for member in (*guard.members, *present.members)}.values())
    epoch, ceiling = max(guard.epoch, present.epoch), max(guard.ceiling, present.ceiling)
    return msgspec.structs.replace(guard, epoch=epoch, ceiling=ceiling, members=members, restored=True, applied=present.applied)


def _another(settings: Settings, opened: OpenedState, found: str) -> UsageError:
    return UsageError(
        f"{found}; the backup is of another identity, {opened.birth.name} of cluster {opened.birth.cluster_name}; nothing was changed",
        code="other-node",
        hint=f"Use this node's newest backup. To replace this node with the other one, first run {set_aside(settings.node)} on this host.",
    )

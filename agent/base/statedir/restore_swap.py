"""The second phase of a restore: replace the node's files with the staged files, safely across crashes.

The backup's database is first built in `RESTORE_PREPARING_DIR`, without any key. That directory is then renamed to `RESTORE_DIR`,
and a single write adds the keys. That write commits the restore, so an uncommitted restore never leaves keys on the disk. The next
process that opens the state directory discards an uncommitted restore and finishes a committed one. Every step is idempotent, and
the database is replaced last.

An interruption before the commit leaves the node unchanged. After the commit, an error rolls the restore back, and Ctrl-C lets it run to
completion. If the command is killed, the next `restore`, `init`, `join` or start of the agent completes it.

The restored node writes as a new actor.
"""

import os
import shutil
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING

from agent.base.settings.schema import Settings
from agent.base.statedir import watermark
from agent.base.statedir.key_change import KEY_FILES
from store import atomic_file
from store.codes.node_lifecycle import STATE_DIR
from store.database.files import lock_directory
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import UnavailableError, UsageError
from store.failpoints import failpoint

if TYPE_CHECKING:  # imported lazily below, because it loads msgpack, which a normal start does not need
    from agent.base.statedir.backup_format import BackupLabel

RESTORE_DIR = "restoring"
RESTORE_PREPARING_DIR = RESTORE_DIR + atomic_file.TEMPORARY_SUFFIX
KEYS_SUBDIR = "keys"
STAGED_KEYS = "keys.backup"
"""The keys that are to be installed, as a backup without rows. Its checksum shows whether the write was completed."""
_FORMER_DIR = "former"
"""The folder in which the former files are collected, before it is renamed to `before-restore-N`."""
_SAVED_LINK = "kept"
"""A symbolic link that exists once the former files are saved. It points to their folder, which is absent if there were none."""
_WAL = f"{DATABASE_FILE_NAME}-wal"


def read_key_files(directory: Path) -> dict[str, bytes]:
    """Return the content of each existing key file by name. Raises OSError."""
    return {name: (directory / name).read_bytes() for name in KEY_FILES if (directory / name).exists()}


def write_key_files(directory: Path, files: dict[str, bytes]) -> None:
    """Write these key files to the directory and remove all other key files. Raises OSError."""
    atomic_file.make_directory(directory, 0o700)
    directory.chmod(0o700)
    for name in set(KEY_FILES) - files.keys():
        for leftover in (name, name + atomic_file.TEMPORARY_SUFFIX):
            (directory / leftover).unlink(missing_ok=True)
    for name, content in files.items():
        atomic_file.write(directory / name, content)


def commit_restore(settings: Settings, label: "BackupLabel", keys: dict[str, bytes]) -> Path | None:
    """Commit and finish the prepared restore, or undo it after an error. Return the folder with the former files, if there were any.

    The caller holds the directory's lock. Raises UnavailableError.
    """
    state = settings.node.state_dir
    try:
        _commit(state, label, keys)
        failpoint("restore.decided")
        return _finish(settings)
    except KeyboardInterrupt:
        finish_restore(settings)
        raise
    except OSError as error:
        with suppress(OSError):
            if _undo(settings):
                raise UnavailableError(f"{error.filename or state}: {error.strerror}; nothing was changed", code=STATE_DIR) from None
        raise _unfinished_error(state, error) from None


def finish_restore(settings: Settings) -> Path | None:
    """Finish a committed restore, or discard an uncommitted one. Return the folder with the former files, if there were any.

    The caller holds the directory's lock. Raises UnavailableError.
    """
    try:
        return _finish(settings)
    except OSError as error:
        raise _unfinished_error(settings.node.state_dir, error) from None


def finish_if_interrupted(settings: Settings) -> None:
    """Take the lock and call `finish_restore`, if a restore has left anything in the state directory."""
    state = settings.node.state_dir
    if any(os.path.lexists(state / name) for name in (RESTORE_DIR, RESTORE_PREPARING_DIR)):
        with lock_directory(state):
            finish_restore(settings)


def _commit(state: Path, label: "BackupLabel", keys: dict[str, bytes]) -> None:
    from agent.base.statedir.backup_format import pack_backup

    (state / RESTORE_PREPARING_DIR).rename(state / RESTORE_DIR)
    atomic_file.sync_directory(state)
    # A temporary file would leave keys behind after a kill, so this file is written under its final name.
    with os.fdopen(os.open(state / RESTORE_DIR / STAGED_KEYS, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(b"".join(pack_backup(label, keys, ())))
        file.flush()
        os.fsync(file.fileno())
    atomic_file.sync_directory(state / RESTORE_DIR)


def _finish(settings: Settings) -> Path | None:
    state = settings.node.state_dir
    staging, previous_dir = state / RESTORE_DIR, None
    keys = _staged_keys(staging)
    if (staging / DATABASE_FILE_NAME).exists() and (keys or (staging / _SAVED_LINK).is_symlink()):
        previous_dir = _save_previous_files(settings)
        if keys:
            write_key_files(settings.node.keys_dir, keys)
        for part in ("-wal", "-shm"):
            (state / f"{DATABASE_FILE_NAME}{part}").unlink(missing_ok=True)
        atomic_file.write(state / watermark.WATERMARK_FILE, (staging / watermark.WATERMARK_FILE).read_bytes())
        (staging / STAGED_KEYS).unlink(missing_ok=True)
        failpoint("restore.half")
        (staging / DATABASE_FILE_NAME).replace(state / DATABASE_FILE_NAME)
        atomic_file.sync_directory(state)
        atomic_file.sync_directory(staging)
        failpoint("restore.swapped")
    for folder in (staging, state / RESTORE_PREPARING_DIR):
        if folder.exists():
            shutil.rmtree(folder)
    return previous_dir


def _staged_keys(staging: Path) -> dict[str, bytes]:
    """Return the staged keys, if any. Earlier versions staged them as separate files."""
    try:
        with (staging / STAGED_KEYS).open("rb") as file:
            from agent.base.statedir.backup_format import unpack_backup

            return unpack_backup(file)[1]
    except (FileNotFoundError, UsageError):
        return read_key_files(staging / KEYS_SUBDIR)


def _save_previous_files(settings: Settings) -> Path | None:
    """Save the current files in a `before-restore-N` directory and return it, or None if there are no files.

    The files are hard-linked. This needs no disk space, and the database is never missing, which would stop systemd from starting
    the agent.
    """
    state = settings.node.state_dir
    link, building = state / RESTORE_DIR / _SAVED_LINK, state / RESTORE_DIR / _FORMER_DIR
    if not link.is_symlink():  # On a second attempt the keys in place may already be those of the backup.
        keys = read_key_files(settings.node.keys_dir)
        existing = [name for name in (DATABASE_FILE_NAME, _WAL, watermark.WATERMARK_FILE) if (state / name).exists()]
        previous_dir = next(path for number in count(1) if not (path := state / f"before-restore-{number}").exists())
        if existing or keys:
            shutil.rmtree(building, ignore_errors=True)
            building.mkdir(0o700)
            for name in existing:
                (building / name).hardlink_to(state / name)
            write_key_files(building / KEYS_SUBDIR, keys)
            atomic_file.sync_directory(building)
        link.symlink_to(Path("..", previous_dir.name))
        atomic_file.sync_directory(link.parent)
    previous_dir = state / link.readlink().name
    if building.exists():
        building.rename(previous_dir)
        atomic_file.sync_directory(state)
    return previous_dir if previous_dir.exists() else None


def _undo(settings: Settings) -> bool:
    """Put the former files back and remove the staged ones. Return False if the database has been replaced already."""
    state, keys_dir = settings.node.state_dir, settings.node.keys_dir
    staging, previous_dir = state / RESTORE_DIR, None
    if staging.exists() and not (staging / DATABASE_FILE_NAME).exists():
        return False
    if (staging / _SAVED_LINK).is_symlink() and not (staging / _FORMER_DIR).exists():
        previous_dir = state / (staging / _SAVED_LINK).readlink().name
        if read_key_files(keys_dir) != (former := read_key_files(previous_dir / KEYS_SUBDIR)):
            write_key_files(keys_dir, former)
        for name in (_WAL, watermark.WATERMARK_FILE):
            (state / name).unlink(missing_ok=True)
            if (previous_dir / name).exists():
                (state / name).hardlink_to(previous_dir / name)
        atomic_file.sync_directory(state)
    if staging.exists():
        staging.rename(state / RESTORE_PREPARING_DIR)  # This step revokes the commit.
        atomic_file.sync_directory(state)
    for folder in filter(None, (state / RESTORE_PREPARING_DIR, previous_dir)):
        shutil.rmtree(folder, ignore_errors=True)
    return True


def _unfinished_error(state: Path, error: OSError) -> UnavailableError:
    message = f"{error.filename or state}: the restore cannot be finished: {error.strerror}"
    return UnavailableError(message, code=STATE_DIR, hint="Fix the cause, then repeat the restore command on this host. Nothing is lost")

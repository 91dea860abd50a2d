"""The second phase of a restore: replace the node's files with the staged files, safely across crashes.

The backup's database is first built in `RESTORE_PREPARING_DIR`, without any key. That directory is then renamed to `RESTORE_DIR`,
and a single write adds the keys. That write commits the restore, so an uncommitted restore never leaves keys on the disk. The next
process that opens the state directory discards an uncommitted restore and finishes a committed one. Every step is idempotent, and
the database is replaced last.
"""

import os
import shutil
from contextlib import suppress
from itertools import count
from pathlib import Path

from agent.settings.file import Settings
from agent.statedir import watermark
from agent.statedir.backup_format import Label, packed, unpacked
from agent.statedir.key_change import KEY_FILES
from store import atomic_file
from store.codes.files import STATE_DIR
from store.database.sqlite import FILE_NAME, lock_directory
from store.errors import UnavailableError, UsageError
from store.failpoints import reach

DECIDED = "restoring"
PREPARING = DECIDED + atomic_file.TEMPORARY_SUFFIX
KEYS = "keys"
STAGED_KEYS = "keys.backup"
"""The keys that are to be installed, as a backup without rows. Its checksum shows whether the write was completed."""
_FORMER = "former"
"""The folder in which the former files are collected, before it is renamed to `before-restore-N`."""
_KEPT = "kept"
"""A symbolic link that exists once the former files are saved. It points to their folder, which is absent if there were none."""
_WAL = f"{FILE_NAME}-wal"


def key_files(directory: Path) -> dict[str, bytes]:
    """Return the content of each existing key file by name. Raises OSError."""
    return {name: (directory / name).read_bytes() for name in KEY_FILES if (directory / name).exists()}


def put_key_files(directory: Path, files: dict[str, bytes]) -> None:
    """Write these key files to the directory and remove all other key files. Raises OSError."""
    atomic_file.make_directory(directory, 0o700)
    directory.chmod(0o700)
    for name in set(KEY_FILES) - files.keys():
        for leftover in (name, name + atomic_file.TEMPORARY_SUFFIX):
            (directory / leftover).unlink(missing_ok=True)
    for name, content in files.items():
        atomic_file.write(directory / name, content)


def swap(settings: Settings, label: Label, keys: dict[str, bytes]) -> Path | None:
    """Commit and finish the prepared restore, or undo it after an error. Return the folder with the former files, if there were any.

    The caller holds the directory's lock. Raises UnavailableError.
    """
    state = settings.node.state_dir
    try:
        _commit(state, label, keys)
        reach("restore.decided")
        return _finish(settings)
    except KeyboardInterrupt:
        finish(settings)
        raise
    except OSError as error:
        with suppress(OSError):
            if _undo(settings):
                raise UnavailableError(f"{error.filename or state}: {error.strerror}; nothing was changed", code=STATE_DIR) from None
        raise _unfinished(state, error) from None


def finish(settings: Settings) -> Path | None:
    """Finish a committed restore, or discard an uncommitted one. Return the folder with the former files, if there were any.

    The caller holds the directory's lock. Raises UnavailableError.
    """
    try:
        return _finish(settings)
    except OSError as error:
        raise _unfinished(settings.node.state_dir, error) from None


def finish_if_interrupted(settings: Settings) -> None:
    """Take the lock and call `finish_restore`, if a restore has left anything in the state directory."""
    state = settings.node.state_dir
    if any(os.path.lexists(state / name) for name in (DECIDED, PREPARING)):
        with lock_directory(state):
            finish(settings)


def _commit(state: Path, label: Label, keys: dict[str, bytes]) -> None:
    (state / PREPARING).rename(state / DECIDED)
    atomic_file.sync_directory(state)
    # A temporary file would leave keys behind after a kill, so this file is written under its final name.
    with os.fdopen(os.open(state / DECIDED / STAGED_KEYS, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(b"".join(packed(label, keys, ())))
        file.flush()
        os.fsync(file.fileno())
    atomic_file.sync_directory(state / DECIDED)


def _finish(settings: Settings) -> Path | None:
    state = settings.node.state_dir
    staging, previous_dir = state / DECIDED, None
    keys = _staged_keys(staging)
    if (staging / FILE_NAME).exists() and (keys or (staging / _KEPT).is_symlink()):
        previous_dir = _keep(settings)
        if keys:
            put_key_files(settings.node.keys_dir, keys)
        for part in ("-wal", "-shm"):
            (state / f"{FILE_NAME}{part}").unlink(missing_ok=True)
        atomic_file.write(state / watermark.FILE_NAME, (staging / watermark.FILE_NAME).read_bytes())
        (staging / STAGED_KEYS).unlink(missing_ok=True)
        reach("restore.half")
        (staging / FILE_NAME).replace(state / FILE_NAME)
        atomic_file.sync_directory(state)
        atomic_file.sync_directory(staging)
        reach("restore.swapped")
    for folder in (staging, state / PREPARING):
        if folder.exists():
            shutil.rmtree(folder)
    return previous_dir


def _staged_keys(staging: Path) -> dict[str, bytes]:
    """Return the staged keys, if any. Earlier versions staged them as separate files."""
    try:
        with (staging / STAGED_KEYS).open("rb") as file:
            return unpacked(file)[1]
    except (FileNotFoundError, UsageError):
        return key_files(staging / KEYS)


def _keep(settings: Settings) -> Path | None:
    """Save the current files in a `before-restore-N` directory and return it, or None if there are no files.

    The files are hard-linked. This needs no disk space, and the database is never missing, which would stop systemd from starting
    the agent.
    """
    state = settings.node.state_dir
    link, building = state / DECIDED / _KEPT, state / DECIDED / _FORMER
    if not link.is_symlink():  # On a second attempt the keys in place may already be those of the backup.
        keys = key_files(settings.node.keys_dir)
        existing = [name for name in (FILE_NAME, _WAL, watermark.FILE_NAME) if (state / name).exists()]
        previous_dir = next(path for number in count(1) if not (path := state / f"before-restore-{number}").exists())
        if existing or keys:
            shutil.rmtree(building, ignore_errors=True)
            building.mkdir(0o700)
            for name in existing:
                (building / name).hardlink_to(state / name)
            put_key_files(building / KEYS, keys)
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
    staging, previous_dir = state / DECIDED, None
    if staging.exists() and not (staging / FILE_NAME).exists():
        return False
    if (staging / _KEPT).is_symlink() and not (staging / _FORMER).exists():
        previous_dir = state / (staging / _KEPT).readlink().name
        if key_files(keys_dir) != (former := key_files(previous_dir / KEYS)):
            put_key_files(keys_dir, former)
        for name in (_WAL, watermark.FILE_NAME):
            (state / name).unlink(missing_ok=True)
            if (previous_dir / name).exists():
                (state / name).hardlink_to(previous_dir / name)
        atomic_file.sync_directory(state)
    if staging.exists():
        staging.rename(state / PREPARING)  # This step revokes the commit.
        atomic_file.sync_directory(state)
    for folder in filter(None, (state / PREPARING, previous_dir)):
        shutil.rmtree(folder, ignore_errors=True)
    return True


def _unfinished(state: Path, fault: OSError) -> UnavailableError:
    message = f"{fault.filename or state}: the restore cannot be finished: {fault.strerror}"
    return UnavailableError(message, code=STATE_DIR, hint="Fix the cause, then repeat the restore command on this host. Nothing is lost.")

"""Creation of a backup: a consistent snapshot of the database and the keys.

Both are read directly from their files, so that no key passes through the agent's socket.
"""

import os
import sqlite3
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

from agent import __version__
from agent.base.settings.schema import Settings
from agent.base.statedir.backup_format import BackupLabel, pack_backup
from agent.base.statedir.node_identity import decode_node_identity, not_a_member_error
from agent.base.statedir.recovery import load_keys
from agent.base.statedir.restore_swap import RESTORE_DIR, read_key_files
from store import atomic_file
from store.codes.node_lifecycle import DATABASE_FAILED, STATE_DIR
from store.database.export import open_snapshot
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import UnavailableError, UsageError


def create_backup(settings: Settings, target: Path) -> BackupLabel:
    """Atomically write a backup to a new file with mode 0600. The file is durable on return. Raises PathmeshError."""
    state, keys_dir = settings.node.state_dir, settings.node.keys_dir
    _require_absent(target)
    try:
        if (state / RESTORE_DIR).exists():
            raise UsageError(f"{state}: a restore is not finished", code="busy", hint="Start the agent to finish the restore")
        if not (state / DATABASE_FILE_NAME).exists():
            raise not_a_member_error(settings)
        load_keys(settings)
        keys = read_key_files(keys_dir)
        with open_snapshot(state / DATABASE_FILE_NAME) as dump:
            if read_key_files(keys_dir) != keys:
                raise UsageError(f"{keys_dir}: a key rotation is in progress; nothing was written", code="busy", hint="Try again")
            identity = decode_node_identity(dump.meta.get("node"), settings)
            label = BackupLabel(
                identity.name, identity.cluster_name, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), __version__, dump.revision
            )
            _write(target, pack_backup(label, keys, dump.rows()))
    except OSError as error:
        message = f"{error.filename}: cannot be read: {error.strerror}"
        raise UnavailableError(message, code=STATE_DIR, hint="Run the command as root or as the agent's user") from None
    except (sqlite3.Error, ValueError) as error:
        message = f"{state / DATABASE_FILE_NAME}: {error}; nothing was written"
        raise UnavailableError(message, code=DATABASE_FAILED, hint="Run `pathmesh doctor` for details") from None
    return label


def _require_absent(target: Path) -> None:
    if os.path.lexists(target):
        raise UsageError(f"{target} already exists; nothing was written", code="file-exists", hint="Choose another file name")


def _write(target: Path, chunks: Iterable[bytes]) -> None:
    """Write the file atomically.

    This does not use `atomic_file.create`. The directory is not managed by Pathmesh, so `NAME.tmp` may be an unrelated file, and a
    network share may not support hard links.
    """
    try:
        descriptor, name = tempfile.mkstemp(".tmp", ".pathmesh-backup-", target.parent)
        try:
            with os.fdopen(descriptor, "wb") as file:
                if (mode := os.fstat(descriptor).st_mode & 0o777) & 0o077:
                    raise OSError(0, f"the file system creates files with mode {mode:04o}, so other users could read the keys")
                file.writelines(chunks)
                file.flush()
                os.fsync(descriptor)
            _require_absent(target)
            Path(name).rename(target)
        finally:
            Path(name).unlink(missing_ok=True)
        atomic_file.sync_directory(target.parent)
    except OSError as error:
        raise UsageError(f"{target}: cannot be written: {error.strerror}", code="file-unwritable", hint="Choose another location") from None

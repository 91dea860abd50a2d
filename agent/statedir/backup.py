"""Making a backup: database and keys of one moment, read from the files, so that no key passes the agent's socket."""

import os
import sqlite3
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

from agent import __version__
from agent.settings.file import Settings
from agent.statedir.backup_format import Label, packed
from agent.statedir.node_identity import decode_birth, not_a_member
from agent.statedir.recovery import load_keys
from agent.statedir.restore_swap import DECIDED, key_files
from store import atomic_file
from store.codes.files import DATABASE_FAILED, STATE_DIR
from store.database.export import snapshot
from store.database.sqlite import FILE_NAME
from store.errors import UnavailableError, UsageError


def back_up(settings: Settings, target: Path) -> Label:
    """Write a new file of mode 0600, whole or not at all; on the disk when it returns. Raises PathmeshError."""
    state, keys_dir = settings.node.state_dir, settings.node.keys_dir
    _check_new(target)
    try:
        if (state / DECIDED).exists():
            raise UsageError(f"{state}: a restore is not finished", code="busy", hint="start the agent: it finishes it")
        if not (state / FILE_NAME).exists():
            raise not_a_member(settings)
        load_keys(settings)
        keys = key_files(keys_dir)
        with snapshot(state / FILE_NAME) as found:
            if key_files(keys_dir) != keys:
                raise UsageError(f"{keys_dir}: the keys are being changed; nothing was written", code="busy", hint="try again")
            birth = decode_birth(found.meta.get("node"), settings)
            label = Label(birth.name, birth.cluster_name, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), __version__, found.revision)
            _write(target, packed(label, keys, found.rows()))
    except OSError as fault:
        message = f"{fault.filename}: cannot be read: {fault.strerror}"
        raise UnavailableError(message, code=STATE_DIR, hint="run it as root, or as the agent's user") from None
    except (sqlite3.Error, ValueError) as fault:
        message = f"{state / FILE_NAME}: {fault}; nothing was written"
        raise UnavailableError(message, code=DATABASE_FAILED, hint="see `pathmesh doctor`") from None
    return label


def _check_new(target: Path) -> None:
    if os.path.lexists(target):
        raise UsageError(f"{target}: exists; nothing was written", code="file-exists", hint="name another file")


def _write(target: Path, pieces: Iterable[bytes]) -> None:
    """Not by `durable.create`: the directory is not ours, so `NAME.tmp` may be somebody's, and a share may have no hard links."""
    try:
        descriptor, name = tempfile.mkstemp(".tmp", ".pathmesh-backup-", target.parent)
        try:
            with os.fdopen(descriptor, "wb") as file:
                if (mode := os.fstat(descriptor).st_mode & 0o777) & 0o077:
                    raise OSError(0, f"files there get mode {mode:04o}, and others could read the keys")
                file.writelines(pieces)
                file.flush()
                os.fsync(descriptor)
            _check_new(target)
            Path(name).rename(target)
        finally:
            Path(name).unlink(missing_ok=True)
        atomic_file.sync_directory(target.parent)
    except OSError as fault:
        raise UsageError(f"{target}: cannot be written: {fault.strerror}", code="file-unwritable", hint="choose another place") from None

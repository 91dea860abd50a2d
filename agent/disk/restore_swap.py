"""The second half of a restore: files that wait in the state directory take the place of the node's own.

Once their folder has the name `DECIDED`, whoever comes next finishes: the command, or after a crash the agent. Every step can be done
again, and the database goes last.
"""

import shutil
from itertools import count
from pathlib import Path

from agent.disk import guard, key_change
from agent.settings.file import Settings
from gossip.wire.keys import JOIN_FILE, MESH_FILE, SIGNING_FILE
from store import durable
from store.codes.files import STATE_DIR
from store.database.file import FILE_NAME
from store.errors import UnavailableError
from store.failpoints import reach

DECIDED = "restoring"
KEYS = "keys"
KEY_FILES = (MESH_FILE, JOIN_FILE, SIGNING_FILE, key_change.FILE_NAME)


def key_files(directory: Path) -> dict[str, bytes]:
    """Those that are there, by name. Raises OSError."""
    return {name: (directory / name).read_bytes() for name in KEY_FILES if (directory / name).exists()}


def put_key_files(directory: Path, files: dict[str, bytes]) -> None:
    """Make these the only key files there. Raises OSError."""
    durable.make_directory(directory, 0o700)
    directory.chmod(0o700)
    for name in set(KEY_FILES) - files.keys():
        (directory / name).unlink(missing_ok=True)
    for name, content in files.items():
        durable.write(directory / name, content)


def finish(settings: Settings) -> Path | None:
    """Finish a restore that is decided; the caller has the directory's lock. Returns where the former files are, if there were any."""
    state = settings.node.state_dir
    new, kept = state / DECIDED, None
    try:
        if (new / FILE_NAME).exists():
            kept = _keep(state, key_files(settings.node.keys_dir))
            put_key_files(settings.node.keys_dir, key_files(new / KEYS))
            for part in ("-wal", "-shm"):
                (state / f"{FILE_NAME}{part}").unlink(missing_ok=True)
            durable.write(state / guard.FILE_NAME, (new / guard.FILE_NAME).read_bytes())
            reach("restore.half")
            (new / FILE_NAME).replace(state / FILE_NAME)
            durable.sync_directory(state)
            durable.sync_directory(new)
            reach("restore.swapped")
        if new.exists():
            shutil.rmtree(new)
    except OSError as fault:
        message = f"{fault.filename or state}: the restore cannot be finished: {fault.strerror}"
        raise UnavailableError(message, code=STATE_DIR, hint="mend that, then run `pathmesh restore` again; nothing is lost") from None
    return kept


def _keep(state: Path, keys: dict[str, bytes]) -> Path | None:
    """By hard links: they need no room, and the database is never missing, without which systemd would not start the agent."""
    present = [name for name in (FILE_NAME, f"{FILE_NAME}-wal", guard.FILE_NAME) if (state / name).exists()]
    if not present and not keys:
        return None
    kept = next(path for number in count(1) if not (path := state / f"before-restore-{number}").exists())
    durable.make_directory(kept, 0o700)
    for name in present:
        (kept / name).hardlink_to(state / name)
    put_key_files(kept / KEYS, keys)
    durable.sync_directory(kept)
    return kept

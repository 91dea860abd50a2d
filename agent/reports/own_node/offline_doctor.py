"""Checks for a node whose agent is not running: settings, keys, file modes, lock, disk, database and watermark. They change no file."""

import contextlib
import fcntl
import sqlite3
import stat
from collections.abc import Iterator
from pathlib import Path

from agent.base.settings.file import DEFAULT_PATH, check_settings
from agent.base.settings.notify_file import notify_findings
from agent.base.settings.program_writers import program_issues
from agent.base.settings.schema import Settings
from agent.base.settings.warnings import settings_findings
from agent.base.statedir.node_identity import decode_node_identity
from agent.base.statedir.watermark import WATERMARK_FILE, Watermark, WatermarkDamaged, read_watermark
from agent.reports.own_node.unit_check import unit_findings
from gossip.wire.keys import NodeKeys
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, finding
from store.codes.host import ALERT_PROGRAM_UNSAFE
from store.codes.node_lifecycle import (
    ALREADY_RUNNING,
    DATABASE_CORRUPT,
    DATABASE_FAILED,
    DATABASE_LOST,
    DATABASE_RESTORED,
    GUARD_DAMAGED,
    GUARD_MISMATCH,
    GUARD_MISSING,
    NOT_A_MEMBER,
    SETTINGS_INVALID,
    STATE_DIR,
    STATE_MODE,
)
from store.database.files import require_readable, unwritable_disk_error
from store.database.sqlite import DATABASE_FILE_NAME
from store.errors import PathmeshError
from store.replica.checkpoint import decode_checkpoint
from store.replica.clocks import Vector, join_clocks
from store.shell import shell_command

_AS_ROOT = "Run the command as root or as the agent's user"


def check_offline(config: Path | None) -> list[Finding]:
    """Check the files of the node that uses this settings file (None for the default file), and return the findings."""
    try:
        settings, errors = check_settings(config)
    except PathmeshError as error:
        return [_error_finding(error)]
    file = config or DEFAULT_PATH
    invalid = []
    for issue in errors:
        message = "{file}: {setting}: {error}" if issue.key else "{file}: {error}"
        invalid.append(finding(SETTINGS_INVALID, message, issue.hint, file=str(file), setting=issue.key, error=issue.message))
    of_alerts = notify_findings(settings)
    for issue in program_issues(settings):
        of_alerts.append(finding(ALERT_PROGRAM_UNSAFE, "{setting} {error}", issue.hint, setting=issue.key, error=issue.message))
    of_files = [*_check_keys(settings), *_check_state_dir(settings), *unit_findings(settings)]
    return [*(invalid or settings_findings(settings)), *of_alerts, *of_files]


def _error_finding(error: PathmeshError) -> Finding:
    return Finding(Code(error.code), error.message, error.advice)


def _check_keys(settings: Settings) -> Iterator[Finding]:
    try:
        NodeKeys.load(settings.node.keys_dir)
    except PathmeshError as error:
        yield _error_finding(error)


def _check_state_dir(settings: Settings) -> Iterator[Finding]:
    directory = settings.node.state_dir
    try:
        mode = stat.S_IMODE(directory.stat().st_mode)
        watermark = read_watermark(directory)
    except FileNotFoundError:
        yield finding(NOT_A_MEMBER, "the state directory {directory} does not exist", directory=str(directory))
        return
    except OSError as error:
        yield finding(STATE_DIR, "{directory}: {error}", _AS_ROOT, directory=str(directory), error=str(error.strerror))
        return
    except PathmeshError as error:
        yield _error_finding(error)
        return
    except WatermarkDamaged as error:
        yield finding(GUARD_DAMAGED, "the guard file {file} is damaged: {error}", file=str(directory / WATERMARK_FILE), error=str(error))
        watermark = None
    if mode & 0o077:
        message = "{directory} is accessible to other users (mode {mode})"
        hint = f"Run `{shell_command('chmod', '700', directory)}`"
        yield finding(STATE_MODE, message, hint, directory=str(directory), mode=f"{mode:04o}")
    if _is_locked(directory / "lock"):
        yield finding(ALREADY_RUNNING, "{directory} is locked by a running process", directory=str(directory))
        return
    if disk_error := unwritable_disk_error(directory / DATABASE_FILE_NAME):
        yield finding(Code(disk_error.code), disk_error.message)
        return  # SQLite may need to create files even to read, so it would only add a vaguer error
    yield from _check_database(settings, watermark)


def _is_locked(path: Path) -> bool:
    try:
        with path.open("rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except OSError:
        return False
    return False


def _check_database(settings: Settings, watermark: Watermark | None) -> Iterator[Finding]:
    path = settings.node.state_dir / DATABASE_FILE_NAME
    if not path.exists():
        if watermark is None:
            yield finding(NOT_A_MEMBER, "the database {file} does not exist", file=str(path))
        elif watermark.others:
            yield finding(DATABASE_LOST, "the database {file} is missing", file=str(path))
        else:
            message = "the database {file} is missing, and no other node has a copy"
            yield finding(DATABASE_LOST, message, "Restore the database from a backup", Severity.ERROR, file=str(path))
        return
    try:
        actor, epoch, clock = _confirmed_position(path, settings)
    except sqlite3.OperationalError as error:
        hint = f"{_AS_ROOT}. If that does not help, check the disk"
        yield finding(DATABASE_FAILED, "{file}: {error}", hint, file=str(path), error=str(error))
    except (sqlite3.DatabaseError, ValueError) as error:
        hint = "Start the agent. It moves the damaged file aside and rebuilds the database from the other nodes"
        if watermark is None or not watermark.others:
            hint = "Keep a copy of the damaged file, then restore the database from a backup"
        yield finding(DATABASE_CORRUPT, "{file}: {error}", hint, file=str(path), error=str(error))
    except PathmeshError as error:
        yield _error_finding(error)
    else:
        yield from _check_watermark(path, watermark, actor, epoch, clock)


def _confirmed_position(path: Path, settings: Settings) -> tuple[bytes, int, Vector]:
    """Return the `_checked_position`. Damage is raised only if the disk works and a second connection finds it too."""
    try:
        return _checked_position(path, settings)
    except sqlite3.OperationalError:
        raise
    except sqlite3.DatabaseError:
        require_readable(path)
        return _checked_position(path, settings)


def _checked_position(path: Path, settings: Settings) -> tuple[bytes, int, Vector]:
    with contextlib.closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as database:
        [[result]] = database.execute("PRAGMA quick_check(1)").fetchall()
        if result != "ok":
            raise sqlite3.DatabaseError(result)
        return _read_position(database, settings)


def _read_position(database: sqlite3.Connection, settings: Settings) -> tuple[bytes, int, Vector]:
    """Return the node's actor, its boot epoch, and the vector clock of the stored edits."""
    meta = dict(database.execute("SELECT name, value FROM meta").fetchall())
    identity = decode_node_identity(meta.get("node"), settings)
    clock = dict(database.execute("SELECT actor, max(counter) FROM edits GROUP BY actor").fetchall())
    checkpoint = database.execute("SELECT body FROM base").fetchall() if _has_checkpoint_table(database) else []
    compacted = decode_checkpoint(checkpoint[0][0]).clock if checkpoint else {}
    return identity.actor, int.from_bytes(meta.get("epoch", b""), "big"), join_clocks(clock, compacted)


def _has_checkpoint_table(database: sqlite3.Connection) -> bool:
    """Return whether the database has a checkpoint table. Versions without log compaction did not create one."""
    return bool(database.execute("SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = 'base'").fetchall())


def _check_watermark(path: Path, watermark: Watermark | None, actor: bytes, epoch: int, clock: Vector) -> Iterator[Finding]:
    guard = path.with_name(WATERMARK_FILE)
    if watermark is None:
        if not guard.exists():  # a damaged file has already been reported
            yield finding(GUARD_MISSING, "the guard file {file} is missing", file=str(guard))
    elif watermark.birth.actor != actor:
        yield finding(
            GUARD_MISMATCH, "the guard file {file} belongs to another node ({owner})", file=str(guard), owner=watermark.birth.name
        )
    elif not watermark.is_consistent_with(epoch, clock):
        yield finding(DATABASE_RESTORED, "the database {file} is out of date", file=str(path))

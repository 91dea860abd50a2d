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


def check_offline(config: Path | None) -> list[Finding]:
    """Check the files of the node that uses this settings file (None for the default file), and return the findings."""
    try:
        settings, errors = check_settings(config)
    except PathmeshError as error:
        return [_error_finding(error)]
    file = config or DEFAULT_PATH
    locations = [f"{file}: {error.key}" if error.key else f"{file}" for error in errors]
    invalid = [finding(SETTINGS_INVALID, f"{location}: {f.message}", f.hint) for location, f in zip(locations, errors, strict=True)]
    of_alerts = notify_findings(settings)
    of_alerts += [finding(ALERT_PROGRAM_UNSAFE, f"{issue.key} {issue.message}", issue.hint) for issue in program_issues(settings)]
    of_files = [*_check_keys(settings), *_check_state_dir(settings), *unit_findings(settings)]
    return [*(invalid or settings_findings(settings)), *of_alerts, *of_files]


def _error_finding(error: PathmeshError) -> Finding:
    return Finding(Code(error.code), error.message, error.hint)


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
        yield finding(NOT_A_MEMBER, f"the state directory {directory} does not exist")
        return
    except OSError as error:
        yield finding(STATE_DIR, f"{directory}: {error.strerror}", "Run the command as root or as the agent's user")
        return
    except PathmeshError as error:
        yield _error_finding(error)
        return
    except WatermarkDamaged as error:
        yield finding(GUARD_DAMAGED, f"the guard file {directory / WATERMARK_FILE} is damaged: {error}")
        watermark = None
    if mode & 0o077:
        command = shell_command("chmod", "700", directory)
        yield finding(STATE_MODE, f"{directory} is accessible to other users (mode {mode:04o})", f"Run `{command}`")
    if _is_locked(directory / "lock"):
        yield finding(ALREADY_RUNNING, f"{directory} is locked by a running process")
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
            yield finding(NOT_A_MEMBER, f"the database {path} does not exist")
        elif watermark.others:
            yield finding(DATABASE_LOST, f"the database {path} is missing")
        else:
            yield finding(
                DATABASE_LOST,
                f"the database {path} is missing, and no other node has a copy",
                "Restore the database from a backup",
                Severity.ERROR,
            )
        return
    try:
        actor, epoch, clock = _confirmed_position(path, settings)
    except sqlite3.OperationalError as error:
        yield finding(
            DATABASE_FAILED, f"{path}: {error}", "Run the command as root or as the agent's user. If that does not help, check the disk"
        )
    except (sqlite3.DatabaseError, ValueError) as error:
        hint = "Start the agent. It moves the damaged file aside and rebuilds the database from the other nodes"
        if watermark is None or not watermark.others:
            hint = "Keep a copy of the damaged file, then restore the database from a backup"
        yield finding(DATABASE_CORRUPT, f"{path}: {error}", hint)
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
    if watermark is None:
        if not path.with_name(WATERMARK_FILE).exists():  # a damaged file has already been reported
            yield finding(GUARD_MISSING, f"the guard file {path.with_name(WATERMARK_FILE)} is missing")
    elif watermark.birth.actor != actor:
        yield finding(GUARD_MISMATCH, f"the guard file {path.with_name(WATERMARK_FILE)} belongs to another node ({watermark.birth.name})")
    elif not watermark.is_consistent_with(epoch, clock):
        yield finding(DATABASE_RESTORED, f"the database {path} is out of date")

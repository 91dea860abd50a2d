"""Selection of a new node's mode: from --monitor or --manage, from the settings, or from the files of Proxmox VE."""

import contextlib
import os
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from agent.base.settings.append import adding_settings
from agent.base.settings.schema import Settings
from agent.cli.base import CliUsageError
from store import atomic_file
from store.text_decoding import read_text


class ModeChoice(NamedTuple):
    """The value for `multipath.mode`. `reason` explains a choice that the user did not make."""

    mode: str
    reason: str = ""


def choose_mode(settings: Settings, monitor: bool | None) -> ModeChoice:
    """Return the new node's mode. `monitor` is None if neither option was given. Raises `CliUsageError` if it contradicts the settings."""
    given = None if monitor is None else "monitor" if monitor else "manage"
    current = settings.multipath.mode
    if _file_sets_mode(settings.source):
        if given not in (None, current):
            raise CliUsageError(f'--{given} differs from the setting multipath.mode = "{current}" in {settings.source}. Remove one of them')
        return ModeChoice(current)
    if given is None and (generated := sorted((settings.multipath.etc_dir / "conf.d").glob("pve-*.conf"))):
        reason = (
            f"Monitor mode was chosen because Proxmox VE manages multipath on this host ({generated[0]} exists), "
            "and two managers would undo each other's changes."
        )
        return ModeChoice("monitor", reason)
    return ModeChoice(given or current)


def save_mode(path: Path, mode: str) -> Callable[[], None]:
    """Add the mode to the settings file, and return a function that restores the file. Raises `UnavailableError`.

    Call this before the node is created. Otherwise a crash in between would leave a node that manages its host.
    """
    file, before = path.resolve(), None
    with adding_settings(path, "multipath", {"mode": mode}), contextlib.suppress(FileNotFoundError):
        before = file.read_bytes()

    def restore() -> None:
        with contextlib.suppress(OSError):  # the error that made the setup fail is the one to report
            if before is None:
                file.unlink()
            else:
                stat = file.stat()
                atomic_file.write(file, before, stat.st_mode & 0o7777)
                os.chown(file, stat.st_uid, stat.st_gid)

    return restore


def _file_sets_mode(path: Path | None) -> bool:
    """Return whether a settings file that was loaded successfully contains `multipath.mode`."""
    return path is not None and path.is_file() and "mode" in tomllib.loads(read_text(path.read_bytes())).get("multipath", {})

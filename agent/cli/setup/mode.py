"""Selection of a new node's mode: from --monitor or --manage, from the settings, or from what the host already has."""

import contextlib
import os
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from agent.base.settings.append import adding_settings
from agent.base.settings.schema import MultipathSettings, Settings
from agent.cli.base import CliUsageError
from agent.cli.setup.maps import read_map_names, setup_client
from agent.host.access import HostAccess
from apply.files.ownership_file import OwnershipFile
from apply.multipathd.client import MultipathdError
from store import atomic_file

HOW_TO_MANAGE = (
    'To let Pathmesh manage the host, check `pathmesh render --diff` once the agent runs, set `multipath.mode = "manage"` in the '
    "settings, and restart the agent"
)


class ModeChoice(NamedTuple):
    """The value for `multipath.mode`. `reason` explains a choice that the user did not make."""

    mode: str
    reason: str = ""


def requested_mode(settings: Settings, monitor: bool | None) -> str | None:
    """Return the mode in the option or the settings, if any. `monitor` is None without an option. Raises `CliUsageError` if they differ."""
    written = settings.multipath.mode
    if monitor is None:
        return written
    given = "monitor" if monitor else "manage"
    if written not in (None, given):
        raise CliUsageError(f'--{given} differs from the setting multipath.mode = "{written}" in {settings.source}. Remove one of them')
    return given


def choose_mode(settings: Settings, monitor: bool | None) -> ModeChoice:
    """Return the new node's mode. Unless the user says otherwise, it manages only a host that it managed before or that has no maps."""
    if requested := requested_mode(settings, monitor):
        return ModeChoice(requested)
    if was_managed(settings):
        return ModeChoice("manage")
    if cause := _reason_to_monitor(settings.multipath):
        return ModeChoice("monitor", f"Monitor mode was chosen because {cause}.")
    return ModeChoice("manage")


def was_managed(settings: Settings) -> bool:
    """Return whether this host has a valid ownership file."""
    paths = HostAccess(settings.node.name, settings, setup_client(settings.multipath)).paths
    return OwnershipFile(paths.ownership_file, paths.machine_id).read() is not None


def _reason_to_monitor(settings: MultipathSettings) -> str:
    if generated := sorted((settings.etc_dir / "conf.d").glob("pve-*.conf")):
        return f"Proxmox VE manages multipath on this host ({generated[0]} exists), and two managers would undo each other's changes"
    try:
        has_maps = bool(read_map_names(settings))
    except MultipathdError:
        return "it is unknown whether this host has maps, which the configuration could change"
    return "this host already has maps, which the configuration could change" if has_maps else ""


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

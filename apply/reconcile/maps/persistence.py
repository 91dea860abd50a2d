"""The maps that multipathd would not create again under the same name, and the time for which each map queues I/O."""

import errno
from collections.abc import Iterator, Mapping
from functools import cache, partial
from pathlib import Path

from apply.cells.audit.boot import NO_PARTITIONS, NOT_ALLOWED, RENAMED, UNLIMITED
from apply.config.checks.blacklist import blacklisted_unmanaged_maps
from apply.config.host_facts import ReportedLun
from apply.files.allow_list_file import read_allow_list
from apply.files.find_multipaths import host_value, needs_allow_list
from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.names.prediction import NextMaps
from apply.syntax.reader import Statement, read_conf
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory


def map_obstacles(snapshot: DaemonSnapshot, paths: HostPaths) -> dict[str, str]:
    """Return the `LunGroup.obstacle` of each map that has one, by WWID. Raises OSError or WwidsError if a file cannot be read.

    The files decide, because they may have changed since multipathd read them.
    """
    files = read_files(paths)
    mode = next_find_multipaths(snapshot, files)
    reports = {
        wwid: [ReportedLun("", *mpath.device, tuple(path.dev for _, path in mpath.paths()))] for wwid, mpath in snapshot.maps.items()
    }
    statements = {file: read_conf(text).children for file, text in files.items()}
    everything = [statement for of_file in statements.values() for statement in of_file]
    merged = Statement("", None, children=everything)
    maps = NextMaps(snapshot, files)
    obstacles = {wwid: NO_PARTITIONS for wwid in snapshot.maps if maps.settings(wwid).get("skip_kpartx") in ("yes", "1")}
    obstacles |= dict.fromkeys(_renamed_maps(snapshot, merged, maps, paths), RENAMED)
    if dependent := {wwid for wwid, [report] in reports.items() if needs_allow_list(mode, len(report.devnodes))}:
        obstacles |= dict.fromkeys(dependent.difference(read_allow_list(paths.wwids).active), NOT_ALLOWED)
    for file, of_file in statements.items():
        if "blacklist" not in files[file]:
            continue
        for match in blacklisted_unmanaged_maps(of_file, reports, everything).values():
            obstacles |= dict.fromkeys(match.luns, sanitize(f"{file}:{match.rule.statement.line}"))
    return obstacles


def next_find_multipaths(snapshot: DaemonSnapshot, files: Mapping[str, str]) -> str:
    """Return the value of `find_multipaths` after a reboot, given the result of `read_files`."""
    return host_value(files)[0] or snapshot.config.merged("defaults").get("find_multipaths", "strict")


def _renamed_maps(snapshot: DaemonSnapshot, files: Statement, maps: NextMaps, paths: HostPaths) -> Iterator[str]:
    """Yield the WWIDs of the maps whose current names the files do not assign. `files` has the sections of all files."""
    defaults = files.merged("defaults")
    if Path(defaults.get("config_dir") or paths.conf_dir) != paths.conf_dir:
        raise OSError(errno.ENOTSUP, "the audit does not read a custom config_dir", defaults["config_dir"])
    bound_names = cache(partial(paths.bound_names, snapshot.config))
    for wwid, name in snapshot.names.items():
        # If multipathd has read the alias and could not use it, the same happens after a reboot.
        if (maps.name(wwid) or bound_names().get(wwid, "")) not in (name, snapshot.luns.get(wwid, {}).get("alias")):
            yield wwid


def read_files(paths: HostPaths) -> dict[str, str]:
    """Return the texts of multipathd's configuration files by path, in reading order. Raises OSError."""
    drop_ins: list[Path] = sorted(paths.conf_dir.iterdir()) if paths.conf_dir.exists() else []
    files = [file for file in (paths.main_conf, *drop_ins) if file.name.endswith(".conf") and file.is_file()]
    return {str(file): file.read_text("utf-8", "surrogateescape") for file in files}


def has_users(inventory: Inventory, mpath: BlockDevice) -> bool:
    """Return whether a map is known to be in use. An unused partition is no user."""
    devices = [mpath, *inventory.above([mpath])]
    if any(not device.wwid or inventory.uses(device, ()) for device in devices):
        return True
    return any(not process.is_probe for device in devices for process in inventory.processes.openers(device.number))


def has_mounted_partition(inventory: Inventory, mpath: BlockDevice) -> bool:
    """Return whether the host has mounted a partition of a map, or a device above one. A guest's partitions are not mounted."""
    partitions = [holder for holder in inventory.holders(mpath) if holder.wwid]
    mounted = set(inventory.mount_sources().values())
    return any(device.kernel in mounted for device in (*partitions, *inventory.above(partitions)))


def queue_seconds(snapshot: DaemonSnapshot) -> dict[str, int | None]:
    """Return the `LunGroup.queue_seconds` of each map, by WWID."""
    interval = snapshot.config.merged("defaults").get("polling_interval", "")
    seconds: dict[str, int | None] = {}
    for wwid, mpath in snapshot.maps.items():
        count, _, unit = mpath.queueing.partition(" ")
        if not mpath.queues:
            seconds[wwid] = 0
        elif not unit:
            seconds[wwid] = UNLIMITED
        elif unit == "chk" and count.isdecimal() and interval.isdecimal():
            seconds[wwid] = int(count) * int(interval)
        else:
            seconds[wwid] = None  # during an outage, multipathd shows only the remaining time
    return seconds

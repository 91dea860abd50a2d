"""The maps that multipathd would not create again, and the time for which each map queues I/O."""

from pathlib import Path

from apply.cells.audit.boot import NOT_ALLOWED, UNLIMITED
from apply.config.checks.blacklist import blacklisted_unmanaged_maps
from apply.config.host_facts import ReportedLun
from apply.files.allow_list_file import read_allow_list
from apply.files.find_multipaths import host_value
from apply.files.host_paths import HostPaths
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.syntax.reader import read_conf
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory


def map_obstacles(snapshot: DaemonSnapshot, paths: HostPaths) -> dict[str, str]:
    """Return the `LunGroup.obstacle` of each map that has one, by WWID. Raises OSError or WwidsError if a file cannot be read.

    The files decide, because they may have changed since multipathd read them.
    """
    files = _read_files(paths)
    mode = host_value(files)[0] or snapshot.config.merged("defaults").get("find_multipaths", "strict")
    reports = {
        wwid: [ReportedLun("", *mpath.device, tuple(path.dev for _, path in mpath.paths()))] for wwid, mpath in snapshot.maps.items()
    }
    obstacles = {}
    if mode not in ("no", "off", "greedy"):
        for wwid in reports.keys() - read_allow_list(paths.wwids).active:
            if mode == "strict" or len(reports[wwid][0].devnodes) == 1:
                obstacles[wwid] = NOT_ALLOWED
    statements = {file: read_conf(text).children for file, text in files.items() if "blacklist" in text}
    everything = [statement for of_file in statements.values() for statement in of_file]
    for file, of_file in statements.items():
        for match in blacklisted_unmanaged_maps(of_file, reports, everything).values():
            obstacles |= dict.fromkeys(match.luns, sanitize(f"{file}:{match.rule.statement.line}"))
    return obstacles


def _read_files(paths: HostPaths) -> dict[str, str]:
    drop_ins: list[Path] = sorted(paths.conf_dir.iterdir()) if paths.conf_dir.exists() else []
    files = [file for file in (paths.main_conf, *drop_ins) if file.name.endswith(".conf") and file.is_file()]
    return {str(file): file.read_text("utf-8", "surrogateescape") for file in files}


def has_users(inventory: Inventory, mpath: BlockDevice) -> bool:
    """Return whether a map is known to be in use. An unused partition is no user."""
    devices = [mpath, *inventory.above([mpath])]
    if any(not device.wwid or inventory.uses(device, ()) for device in devices):
        return True
    return any(not process.is_probe for device in devices for process in inventory.processes.openers(device.number))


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

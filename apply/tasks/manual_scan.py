"""The scan that an admin runs on a node in monitor mode: its commands, and the evidence that it has happened.

A scan leaves no trace unless it finds a LUN. New devices alone prove nothing, because the kernel scans an array port that returns.
"""

from collections.abc import Collection, Iterable, Sequence

from apply.health.unconfigured_luns import is_local
from apply.host.scsi.devices import ScsiDevice
from apply.host.scsi.scan_scope import ScanScope
from store.shell import shell_command

SCAN_COMMAND = "echo '- - -' | tee /sys/class/scsi_host/host*/scan"


def scan_commands(scope: ScanScope) -> list[str]:
    """Return the commands that scan everything except the excluded sessions."""
    if not scope.excluded:
        return [SCAN_COMMAND]
    return [
        f"{shell_command('echo', pattern)} | {shell_command('tee', f'/sys/class/scsi_host/{host}/scan')}"
        for host, pattern in scope.requests
    ]


def running_targets(disks: Iterable[ScsiDevice]) -> set[str]:
    """Return the `host:channel:target` of the disks that the kernel can reach."""
    return {disk.address.rpartition(":")[0] for disk in disks if disk.state == "running"}


def was_scanned(
    disks: Sequence[ScsiDevice], luns_before: Collection[str], targets_before: Collection[str], configured: Collection[str]
) -> bool:
    """Return whether a LUN that is new to this host has appeared in a way that returning paths do not explain."""
    paths: dict[str, list[ScsiDevice]] = {}
    for disk in disks:
        if disk.wwid and disk.size_bytes:
            paths.setdefault(disk.wwid, []).append(disk)
    targets = {wwid: running_targets(devices) for wwid, devices in paths.items()}
    for wwid, own in targets.items():
        if wwid in luns_before or not own or is_local(wwid, len(paths[wwid])):
            continue
        same_array = [other for other in targets if targets[other] & own]
        is_on_all_ports = all(targets[other] <= own for other in same_array)
        is_known_array = any(other in luns_before or other in configured for other in same_array)
        came_with_its_ports = is_known_array and own.isdisjoint(targets_before)
        if is_on_all_ports and not came_with_its_ports:
            return True
    return False

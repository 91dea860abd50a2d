"""The files and directories below a mount that has no block device of its own on a LUN: a loop device's file, or an overlay's parts."""

import re

from apply.volumes.boot.backing import Backings

_OVERLAY_OPTIONS = ("lowerdir", "lowerdir+", "upperdir")
_OF_CONTAINER = re.compile(r"/(?:merged|rootfs)$|/(?:docker|containerd|containers|buildkit)/")


def loop_files(backings: Backings, kernel: str) -> list[str]:
    """Return the files of the loop devices at or below a device. This call blocks."""
    loops = sorted(disk for disk in backings.of(kernel).disks if disk.startswith("loop"))
    return [file for file in map(backings.inventory.loop_file, loops) if file.startswith("/") and not file.startswith("/dev/")]


def overlay_directories(options: str) -> list[str]:
    """Return the directories with an overlay's data, given the options of its entry or its mount."""
    directories = []
    for name, _, value in (option.partition("=") for option in options.split(",")):
        if name in _OVERLAY_OPTIONS:
            directories += [path.rstrip("/") for path in value.split(":") if path.startswith("/")]
    return sorted(directories)


def is_root_of_container(place: str) -> bool:
    """Return whether an overlay at this place is one that a container runtime builds at each start, wherever it keeps its data."""
    return _OF_CONTAINER.search(place) is not None

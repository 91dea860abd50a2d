"""The UUID and the label that udev will find on a device at the next boot.

udev does not notice when they change on a mounted file system, so its links can be out of date. blkid reads the device as udev would.
"""

from functools import partial
from pathlib import Path
from typing import NamedTuple

from apply.host.run_command import ProgramRunner
from apply.host.udev_database import udev_record_time
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import device_path
from apply.volumes.boot.tools import Tools, run_tool
from apply.volumes.inventory.model import BlockDevice
from store.errors import UnavailableError
from store.threads import run_in_thread

_DIRECTORIES = {"ID_FS_UUID_ENC": "/dev/disk/by-uuid/", "ID_FS_LABEL_ENC": "/dev/disk/by-label/"}


class Signature(NamedTuple):
    """The links that follow from a device's content, as `device_path` returns them, or the reason why they are unknown."""

    links: frozenset[str] = frozenset()
    unknown: str = ""


def is_from_signature(path: str) -> bool:
    """Return whether udev derives a path in /dev from a UUID or a label in the device's content."""
    return path.startswith(tuple(_DIRECTORIES.values()))


async def read_signature(root: Path, tools: Tools, device: BlockDevice) -> Signature:
    """Return the signature of a device. blkid hangs on a device without paths, so the caller must rule that out."""
    state = await run_in_thread(udev_record_time, device.number, root)
    try:
        return await tools.ask("blkid", partial(_probe, root / "dev" / device.kernel), key=device.kernel, state=state)
    except UnavailableError as error:
        return Signature(unknown=sanitize(error.message))


async def _probe(node: Path, programs: ProgramRunner) -> Signature:
    output = await run_tool(programs, "blkid", "--probe", "--output", "udev", str(node))
    if output.status:
        return Signature(unknown="blkid cannot read the device, or does not find exactly one signature on it")
    if not any(line.startswith("ID_") for line in output.stdout.splitlines()):
        return Signature(unknown="the answer of blkid is not understood")
    properties = (line.partition("=") for line in output.stdout.splitlines())
    return Signature(frozenset(device_path(_DIRECTORIES[name] + value) for name, _, value in properties if name in _DIRECTORIES))

"""The partitions that the next boot will find on a device.

A partition that is in use keeps its device after its table was wiped, or after it was deleted from the table. partx reads the table itself.
"""

import re
from collections.abc import Set
from functools import partial
from pathlib import Path
from typing import NamedTuple

from apply.host.run_command import ProgramRunner
from apply.host.udev_database import udev_record_time
from apply.multipathd.topology import sanitize
from apply.volumes.boot.tools import Tools, run_tool
from apply.volumes.inventory.model import BlockDevice
from store.errors import UnavailableError
from store.threads import run_in_thread

_NO_TABLE = "failed to read partition table"
"""partx has the same exit status for a device without a table, and for one that it cannot open."""


class PartitionTable(NamedTuple):
    """The numbers of the partitions in a device's table, or the reason why they are unknown."""

    numbers: frozenset[str] = frozenset()
    unknown: str = ""


async def read_partition_table(root: Path, tools: Tools, device: BlockDevice, partitions: Set[str]) -> PartitionTable:
    """Return the table of a device whose `partitions` are in use. partx hangs without paths, so the caller must rule that out."""
    state = (await run_in_thread(udev_record_time, device.number, root), partitions)
    try:
        return await tools.ask("partx", partial(_probe, root / "dev" / device.kernel), key=device.kernel, state=state)
    except UnavailableError as error:
        return PartitionTable(unknown=sanitize(error.message))


async def _probe(node: Path, programs: ProgramRunner) -> PartitionTable:
    # The dash makes partx treat the device as a whole disk.
    output = await run_tool(programs, "partx", "--show", "--noheadings", "--output", "NR", "-", str(node))
    if output.status:
        return PartitionTable() if _NO_TABLE in output.stderr else PartitionTable(unknown="partx cannot read the device")
    if not re.fullmatch(r"[0-9\s]*", output.stdout):
        return PartitionTable(unknown="the answer of partx is not understood")
    return PartitionTable(frozenset(output.stdout.split()))

"""The probe of a LUN's contents. It only reads, and only from a path device, because a read from a map can wait for ever.

The probe uses a working path. LVM reads a partition's map only for a physical volume in that partition. `apply.tasks.inspect` limits the
probe and its LVM queries to 40 seconds, and skips a LUN that the array no longer presents on any path.
"""

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from apply.host.kernel.disks import SECTOR_BYTES
from apply.host.run_command import ProgramRunner
from apply.tasks.task import CONTENT_PREFIX
from apply.volumes.signatures import PROBED_MIB, SIGNATURE_PROBE_SECONDS, Signature, probe_error, read_signatures, run_probe
from store.limits import MIB

PHYSICAL_VOLUME = "LVM2_member"
MAX_PARTITIONS = 16
"""How many partitions are probed. The partition table itself needs a confirmation in any case."""
_PARTITION_TABLES = frozenset({"dos", "gpt"})
_NOTHING_FOUND = 2
"""The exit status of blkid(8) for a place without a signature."""
_TITLES = {
    "": "data without a known signature",
    "dos": "a partition table (dos)",
    "gpt": "a partition table (gpt)",
    PHYSICAL_VOLUME: "an LVM physical volume",
    "crypto_LUKS": "an encrypted volume (LUKS)",
    "linux_raid_member": "a member of a RAID array",
    "zfs_member": "a member of a ZFS pool",
    "swap": "a swap area",
    **{name: f"a file system ({name})" for name in ("btrfs", "ext2", "ext3", "ext4", "gfs2", "ntfs", "ocfs2", "vfat", "xfs")},
}
_NOT_IN_ID = re.compile(r"[^A-Za-z0-9+_.-]")


class Content(NamedTuple):
    """A signature on the whole LUN, or in the partition with this number."""

    signature: Signature
    partition: int = 0

    @property
    def id(self) -> str:
        """The name under which a task records the admin's confirmation. It changes if the LUN is formatted again."""
        kind, uuid = (_NOT_IN_ID.sub("_", text)[:64] for text in (self.signature.type or "data", self.signature.uuid or ""))
        return f"{CONTENT_PREFIX}{kind}/{uuid or self.partition}"

    @property
    def description(self) -> str:
        """The content for people."""
        text = _TITLES.get(self.signature.type, f"a signature of type {self.signature.type}")
        if self.signature.label:
            text += f' with the label "{self.signature.label}"'
        return f"{text} in partition {self.partition}" if self.partition else text


async def probe_contents(programs: ProgramRunner, node: str) -> Sequence[Content]:
    """Return the contents of the LUN behind a path device, or nothing if it is blank. Raises UnavailableError."""
    signatures = await read_signatures(programs, node)
    types = {signature.type for signature in signatures}
    # Every GPT has a protective MBR.
    contents = [Content(signature) for signature in signatures if not (signature.type == "PMBR" and "gpt" in types)]
    if types & _PARTITION_TABLES:
        contents += await _partition_contents(programs, node)
    if not contents and not await _starts_with_zeros(programs, node):
        contents.append(Content(Signature("")))
    return contents


async def probe_at(programs: ProgramRunner, node: str, offset: int, *options: str) -> dict[str, str]:
    """Return udev's properties for the signature at an offset in bytes. Raises UnavailableError."""
    argv = ("blkid", "--probe", "--offset", str(offset), *options, "--output", "udev", node)
    output = await programs.run(*argv, seconds=SIGNATURE_PROBE_SECONDS)
    if output.status not in (0, _NOTHING_FOUND):
        raise probe_error(node, f"blkid: {output.error_summary}")
    return dict(line.split("=", 1) for line in output.stdout.splitlines() if "=" in line)


async def _partition_contents(programs: ProgramRunner, node: str) -> list[Content]:
    """Probe the partitions by their offsets, because udev deletes the partition devices of a path."""
    table = await programs.run("partx", "--raw", "--noheadings", "--output", "NR,START,SECTORS", node, seconds=SIGNATURE_PROBE_SECONDS)
    size = int(await run_probe(programs, node, "blockdev", "--getsize64", node))
    contents = []
    for row in re.findall(r"^([0-9]+) ([0-9]+) ([0-9]+)$", table.stdout, re.MULTILINE)[:MAX_PARTITIONS]:
        number, start, sectors = map(int, row)
        offset = start * SECTOR_BYTES
        length = min(sectors * SECTOR_BYTES, size - offset)
        found: Mapping[str, str] = await probe_at(programs, node, offset, "--size", str(length)) if length > 0 else {}
        if kind := found.get("ID_FS_TYPE"):
            contents.append(Content(Signature(kind, found.get("ID_FS_UUID"), found.get("ID_FS_LABEL_ENC")), number))
    return contents


async def _starts_with_zeros(programs: ProgramRunner, node: str) -> bool:
    """Return whether the start of the device is blank. Raw databases and plain dm-crypt have no signature.

    The read is direct. A sequential read through the page cache makes the kernel read ahead with the largest requests that the array
    advertises. Linux's own target can fail those, and a failed request fails a path of the map.
    """
    start = await run_probe(programs, node, "dd", f"if={node}", f"bs={MIB}", "iflag=direct", f"count={PROBED_MIB}")
    if start != "\0" * len(start):  # `strip` would block the event loop many times longer
        return False
    size = int(await run_probe(programs, node, "blockdev", "--getsize64", node))
    if len(start) < min(size, PROBED_MIB * MIB):
        raise probe_error(node, f"dd returned only {len(start)} bytes")
    return True

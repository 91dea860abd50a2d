"""The signatures on a block device, such as those of file systems and partition tables. Nothing is written."""

import msgspec

from apply.host.run_command import ProgramRunner
from store.codes.storages import PROBE_FAILED
from store.errors import UnavailableError
from store.limits import MIB

SIGNATURE_PROBE_SECONDS = 15.0
PROBED_MIB = 4
"""How much of each end of a device must be readable before the device is believed to be empty."""


class Signature(msgspec.Struct, frozen=True):
    """One signature. `type` is libblkid's name, such as `ext4`."""

    type: str
    uuid: str | None = None
    label: str | None = None


class _Listing(msgspec.Struct):
    signatures: list[Signature]


async def read_signatures(programs: ProgramRunner, device: str) -> list[Signature]:
    """Return all signatures that wipefs(8) finds on a device.

    wipefs reports neither a signature nor an error for unreadable sectors. Both ends of the device, where signatures are
    stored, are therefore read with direct I/O first. Raises UnavailableError `probe-failed` if that fails.
    """
    size = (await run_probe(programs, device, "blockdev", "--getsize64", device)).strip()
    if not size.isdecimal() or not int(size):
        raise probe_error(device, "its size is unknown")
    dd = ("dd", f"if={device}", "of=/dev/null", f"bs={MIB}")
    await run_probe(programs, device, *dd, "iflag=direct", f"count={PROBED_MIB}")
    await run_probe(programs, device, *dd, "iflag=direct", f"skip={max(0, int(size) // MIB - PROBED_MIB)}")
    # The page cache of a device lasts while it is open, and misses the writes of other hosts and of the map above a path.
    await run_probe(programs, device, *dd, "iflag=nocache", "count=0")
    output = await run_probe(programs, device, "wipefs", "--no-act", "--json", "--output", "TYPE,UUID,LABEL", device)
    try:
        return list(dict.fromkeys(msgspec.json.decode(output.encode(), type=_Listing).signatures))
    except (msgspec.MsgspecError, RecursionError):
        raise probe_error(device, "wipefs did not return a list of signatures") from None


async def run_probe(programs: ProgramRunner, device: str, *argv: str) -> str:
    """Run a program that reads a device, and return its output. Raises UnavailableError."""
    output = await programs.run(*argv, seconds=SIGNATURE_PROBE_SECONDS)
    if output.status:
        raise probe_error(device, f"{argv[0]}: {output.error_summary}")
    return output.stdout


def probe_error(device: str, reason: str) -> UnavailableError:
    """Return the error for a device whose contents are unknown."""
    hint = "An unreadable device may contain data. Check the kernel log and `pathmesh node maps`"
    return UnavailableError(f"{device}: cannot determine whether it is empty: {reason}", code=PROBE_FAILED, hint=hint)

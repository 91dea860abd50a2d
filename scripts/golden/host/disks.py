"""Golden files for the record of a LUN's disk, and for the keys with which admins confirm a disk or accept a size."""

from collections.abc import Iterator

import msgspec

from apply.health.baseline import Baseline, DiskRecord, encode_baseline
from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX, confirmation_options, size_options
from store.codes.maps import LUN_SHRUNK

WWID = "3600140500000000a0000000000000001"


def disk_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "baseline.record", encode_baseline(Baseline(("fc:0xa>0x5a",), disk=DiskRecord(64 * 2**30, "a:1", ("A", "B"), (LUN_SHRUNK,))))
    confirmation = DiskConfirmation(frozenset({"A", "B"}), frozenset({"DISK"}))
    acks = {DISK_PREFIX + WWID: ("a:2", confirmation_options(confirmation)), SIZE_PREFIX + WWID: ("a:3", size_options(40 * 2**30))}
    yield "acceptances.json", msgspec.json.encode(acks) + b"\n"


def prioritizer_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of a baseline that names its prioritizer."""
    yield "baseline.record", encode_baseline(Baseline(priority=6, prioritizer="rdac, unless ALUA is detected"))

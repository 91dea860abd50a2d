"""The released formats of a disk's record and of its acceptances."""

import json
from pathlib import Path

from apply.health.baseline import Baseline, DiskRecord, decode_baseline
from apply.health.disk_identity import DiskConfirmation
from apply.health.maps.disk_risks import DiskAcceptance, read_disk_acceptances
from store.codes.maps import LUN_SHRUNK

GOLDEN = Path(__file__).parents[3] / "data/golden/disks-1"


def test_the_released_record_is_read() -> None:
    record = DiskRecord(64 * 2**30, "a:1", ("A", "B"), (LUN_SHRUNK,))
    assert decode_baseline((GOLDEN / "baseline.record").read_bytes()) == Baseline(("fc:0xa>0x5a",), disk=record)


def test_the_released_acceptances_are_read() -> None:
    accepted = DiskAcceptance(DiskConfirmation(frozenset("AB"), frozenset({"DISK"})), 40 * 2**30, "a:3")
    assert read_disk_acceptances(json.loads((GOLDEN / "acceptances.json").read_bytes())) == {"3600140500000000a0000000000000001": accepted}

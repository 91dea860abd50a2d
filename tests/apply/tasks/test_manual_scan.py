"""The evidence that an admin has scanned for LUNs."""

import pytest

from apply.host.scsi.devices import ScsiDevice
from apply.tasks.manual_scan import was_scanned


@pytest.mark.parametrize(
    ("wwid", "state", "expected"),
    [("3600a", "running", True), ("3600a", "blocked", False), ("0QEMU_QEMU_HARDDISK_drive-scsi0", "running", False)],
    ids=["new LUN", "unreachable", "local disk"],
)
def test_only_a_reachable_lun_of_an_array_proves_a_scan(wwid: str, state: str, expected: bool) -> None:
    disk = ScsiDevice("sda", "1:0:0:1", "", frozenset({wwid}), 1 << 20, state, (), wwid=wwid)
    assert was_scanned([disk], luns_before=(), targets_before=(), configured=()) is expected

"""The reader of the disks that are used without a map."""

import pytest

from agent.host.readers.runner import ReaderRunner
from agent.host.storage.direct_disks import STALE_SECONDS, DirectDiskReader
from apply.cells.direct_disks import DirectDisk, DirectDiskReport, DirectDisks

pytestmark = pytest.mark.anyio

DISK = DirectDisk("3624a9370e92ace0b12e941bf000cb4d5", "sdb", "fc:a>b", 2, ["mount:/srv", "open:kvm 104"], confirmed=True)


async def test_a_request_scans_all_users_and_the_last_result_becomes_unknown_while_scans_fail() -> None:
    now, scans = [0.0], []

    async def scan(full: bool) -> DirectDiskReport:
        scans.append(full)
        if len(scans) > 2:
            raise OSError("sysfs is unreadable")
        return DirectDiskReport([DISK], True)

    reader = DirectDiskReader(scan, 2.0, lambda: None, lambda: now[0])
    readers = ReaderRunner([reader.job])
    assert reader.cells() == []
    await reader.job.read(False)
    await readers.refresh()
    with pytest.raises(OSError, match="sysfs"):
        await readers.refresh()
    assert scans == [False, True, True]
    assert [cell.state for cell in reader.cells()] == ["healthy"]
    now[0] = STALE_SECONDS + 1
    assert [(cell.state, cell.read(DirectDisks).disks) for cell in reader.cells()] == [("unknown", [DISK])]

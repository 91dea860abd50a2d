"""The detection of devices whose I/O hangs."""

from itertools import count
from unittest.mock import patch

import pytest

from apply.host import stalled_devices as module
from apply.host.io_counters import DiskStats


class Counters:
    def __init__(self):
        self.readings = count()

    def disk_stats(self):
        step = next(self.readings)
        return {
            "idle": DiskStats(5, 0, 5, 0),
            "reading": DiskStats(step, 0, 5, 0, in_flight=1),
            "slow": DiskStats(5, 0, step // 4, 0, in_flight=1),
            "flushed": DiskStats(5, 0, 5, 0, in_flight=int(not step)),
            "hanging": DiskStats(5, 0, 5, 0, in_flight=1 + step),
        }


@pytest.mark.anyio
async def test_only_a_device_that_completes_none_of_its_requests_is_stalled():
    devices = ["idle", "reading", "slow", "flushed", "hanging", "gone"]
    with patch.object(module, "_PAUSES", [0] * len(module._PAUSES)):
        assert await module.stalled_devices(Counters(), devices) == {"hanging"}
    assert not await module.stalled_devices(None, devices)

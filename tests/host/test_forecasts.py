"""For generated files, the forecast of each map's queueing and paths equals what the real multipathd then does, or is unknown.

`PATHMESH_FORECAST_SEED` selects another series of files. `test_generated_configurations.py` has the sample of the ordinary run.
"""

import os

import pytest

from scripts.hostlab.san import IBM, NETAPP, lun
from tests.host.configurations.bench import mask_idle_rules
from tests.host.queueing.forecasts import EXACT, UNKNOWN, Forecasts, summary
from tests.support.configurations.model import Disk

CONFIGURATIONS = 50
DISKS = (Disk(lun(1), *NETAPP), Disk(lun(2), *IBM), Disk(lun(3), "LIO-ORG", "disk"), Disk(lun(4), "ACME", "Array 9"))
"""The built-in entries give the first three queueing with a flush, unlimited queueing, and 12 retries. The last has no entry."""


@pytest.mark.nightly
@pytest.mark.parametrize(("release", "seed"), [("bookworm", 1), ("trixie", 2)])
def test_each_forecast_is_exact_or_unknown(guests, release, seed):
    with guests("n1") as [node]:
        mask_idle_rules(node.guest)
        node.san.up(len(DISKS), of=[(disk.vendor, disk.product) for disk in DISKS])
        verdicts = Forecasts(node, DISKS).compare(int(os.environ.get("PATHMESH_FORECAST_SEED", seed)), CONFIGURATIONS)

    print(f"{release}:\n{summary(verdicts)}")
    assert verdicts["learned", "lost paths", EXACT], "the files must also take paths away"
    assert verdicts["learned", "time", EXACT] > 3 * verdicts["learned", "time", UNKNOWN], "a forecast that knows little proves little"

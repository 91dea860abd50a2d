"""An apply that runs while a login creates the disks of a configured LUN."""

import pytest

from apply.config.model import Lun
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.reconcile.reconciler import Reconciler
from tests.support.stand_ins import make_reconcile_host

WWID = "360014050000000000000000000000001"


@pytest.mark.anyio
async def test_disks_that_the_poll_finds_during_the_verification_are_not_called_blacklisted(old_host):
    polls = iter([()])
    host = make_reconcile_host(attached=lambda: {WWID}, arriving=lambda: next(polls, {WWID}))
    reconciler = Reconciler(old_host.paths, DaemonControl(old_host, DaemonTiming(10.0, 2.0, 0.005)), old_host.records, host=host)
    old_host.visible()
    async with old_host.running():
        assert not (await reconciler.converge(old_host.desired(Lun(WWID)))).errors

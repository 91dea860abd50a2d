"""The checks that failover will work, and in time."""

import pytest

from agent.features.audit.checks.failover.table import CHECKS
from tests.agent.features.audit.boot_host import BootHost
from tests.agent.features.audit.evidence import evidence_of

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize(
    ("queueing", "features", "words"),
    [
        ("12 chk", "1 queue_if_no_path", "for 60 s"),
        ("on", "1 queue_if_no_path", "without a time limit"),
        ("-", "1 queue_if_no_path", "without a time limit"),
        ("-", "0", "not queued"),
        ("off", "0", "not queued"),
        ("7 sec", "1 queue_if_no_path", "does not report"),
    ],
)
async def test_the_outage_tolerance_follows_the_queueing_in_effect(tmp_path, queueing, features, words):
    host = BootHost(tmp_path)
    host.queueing, host.features = queueing, features
    [(_, text, _)] = CHECKS[0].run(evidence_of(n1=await host.facts()))
    assert words in text

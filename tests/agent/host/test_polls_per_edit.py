"""The health polls and the reports that one edit causes, on a complete agent in virtual time."""

import pytest

from agent.host.health.last_report import LastReport
from agent.host.health.poll import PollLoop
from agent.host.readers.subjects import REREADING
from apply.cells.audit.facts import read_facts
from apply.cells.audit.peers import PeerFacts
from store.health.cells import AUDIT_FACTS
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

WWID = "3600140500000000a0000000000000001"
LUN = f"""[[lun]]
wwid = "{WWID}"
vendor = "LAB"
product = "SAN"
rev = "1"
size_bytes = 67108864
[[lun.path]]
dev = "sda"
hcil = "0:0:0:0"
"""


def test_an_edit_causes_one_poll_and_the_facts_that_it_outdates_follow_without_one(monkeypatch):
    polls, errors = [], []
    poll, send = PollLoop._poll, LastReport._send

    def record_report(report, cells):
        (peers,) = (cell for cell in cells if cell.key == (AUDIT_FACTS, PeerFacts.SUBJECT))
        errors.append((len(polls), read_facts(peers, PeerFacts).error))
        send(report, cells)

    with virtual_nodes(1, {"multipath": {"poll_interval_ms": 60_000}}) as cluster:
        [node] = cluster.nodes
        node.luns.write_text(LUN)
        with cluster.running():
            node.run("lun", "add", WWID, "--alias", "db")
            cluster.wait(20)
            monkeypatch.setattr(PollLoop, "_poll", lambda loop: polls.append(loop) or poll(loop))
            monkeypatch.setattr(LastReport, "_send", record_report)
            node.run("lun", "set", "db", "no-path-retry=24")
            cluster.wait(20)
    assert len(polls) == 1
    assert (0, REREADING) not in errors
    assert (1, REREADING) in errors
    assert errors[-1] == (1, "")

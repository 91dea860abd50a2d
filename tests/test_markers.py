"""The markers that only the previous release reads are still sent. docs/internals/protocol.md lists them."""

import pytest

from apply.cells.audit.boot import BootFacts, BootLunFacts, SharedGroupFacts
from apply.cells.audit.mounts import MountFacts
from apply.cells.map_names import MapNameFacts
from apply.multipathd.facts import DaemonFacts, facts_cell
from tests.agent.features.audit.boot_host import BootHost
from tests.gossip.parts import Parts
from tests.support.edits import Scribe


@pytest.mark.anyio
async def test_the_facts_of_a_boot_have_their_markers(tmp_path):
    sent = {type(facts): facts.to_plain() for facts in await BootHost(tmp_path).facts()}
    assert sent[BootLunFacts]["defers_to_ports"] is True
    assert sent[BootFacts]["guests_unknown"] == ""


def test_empty_facts_differ_from_unreported_ones():
    assert "exclusive" in MountFacts(exclusive=()).to_plain()
    assert "cluster_tools" in MapNameFacts(cluster_tools={}).to_plain()
    assert "examined" in SharedGroupFacts(examined=0).to_plain()


def test_the_facts_of_a_node_have_their_markers():
    sent = facts_cell(DaemonFacts("running"), (), [], 0).detail
    assert sent["guarded_tasks"] is True and sent["guarded_writes"] is True


def test_the_hello_has_its_markers():
    node = Parts(Scribe.member("n2"))
    hello = node.mesh.hello(node.open("n2"), node.now)
    assert {"early-probes", "early-edits"} <= set(hello.features)

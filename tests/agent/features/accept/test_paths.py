"""The guard for paths whose ports are not all known."""

import pytest

from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, PathState, Pattern, SanNode, SanPath
from agent.cluster.san.ports import path_ends
from agent.features.accept.paths import may_be_in_use

LOST = "fc:0x2100000e1e000302>0x50014380242b0201"
HOST_PORT, ARRAY_PORT = path_ends(LOST)


@pytest.mark.parametrize(
    ("ends", "expected"),
    [(("", ARRAY_PORT), True), ((HOST_PORT, ""), True), (("", "fc:50014380242b0101"), False), (("fc:2100000e1e000301", ARRAY_PORT), False)],
)
def test_a_working_path_with_an_unknown_port_may_use_the_lost_link(ends, expected):
    pattern = Pattern((SanPath(*ends, PathState.WORKING), SanPath(HOST_PORT, ARRAY_PORT, PathState.LOST)))
    assert may_be_in_use(San([SanNode("n1", (Group(pattern, frozenset({"36a"})),))]), "n1", LOST) is expected

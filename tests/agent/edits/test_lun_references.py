"""The names of LUNs in a write, which are stored as WWIDs."""

import pytest

from agent.edits.lun_references import headers_by_wwid, storages_by_wwid
from tests.agent.edits.refusals import refused
from tests.agent.edits.reporting import WWID

pytestmark = pytest.mark.anyio


async def test_two_sections_of_one_lun_are_refused(memory_cluster):
    node = memory_cluster("n1")["n1"]
    with refused(node, "bad-wwid", "the same LUN"):
        headers_by_wwid({f"wwid/{WWID}": {"alias": "a"}, f"wwid/naa.{WWID[1:]}": {"alias": "b"}}, node.view)


@pytest.mark.parametrize(
    ("key", "options", "resolved"),
    [
        ("storage/new", {"type": "multipath", "wwids": "db"}, {"wwids": WWID}),
        ("storage/new", {"type": "lvm", "base": "san:db"}, {"base": f"san:{WWID}"}),
        ("storage/new", {"type": "lvm", "base": "unknown:db"}, {}),
        ("defaults", {"wwids": "db"}, {}),
    ],
)
async def test_an_alias_is_resolved_only_where_a_storage_refers_to_a_lun(memory_cluster, key, options, resolved):
    changes = {f"wwid/{WWID}": {"alias": "db"}, "storage/san": {"type": "multipath"}, key: options}
    assert storages_by_wwid(changes, memory_cluster("n1")["n1"].view) == changes | {key: options | resolved}

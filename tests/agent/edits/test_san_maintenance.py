"""Starting and ending the maintenance of a part of the SAN."""

import pytest

from agent.edits.san_maintenance import set_part_maintenance
from tests.agent.edits.reporting import A0, A1, lun_on, reporting
from tests.support.node_facts import node_facts_cell

pytestmark = pytest.mark.anyio


async def writes(node, *, on):
    _, edit = await set_part_maintenance(node.view, node.writer, A0, on=on, expires_seconds=None)
    return edit is not None


async def test_only_a_request_that_changes_the_maintenance_is_written(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_on(A0, A1)])
    assert [await writes(node, on=on) for on in (False, True, True, False)] == [False, True, False, True]


async def test_the_maintenance_of_a_part_that_no_longer_exists_can_be_ended(memory_cluster):
    node = await reporting(memory_cluster, n1=[lun_on(A0, A1)])
    await writes(node, on=True)
    node.runner.observe([node_facts_cell(daemon="running"), lun_on(A1)])
    assert node.view.san().find(A0) is None
    assert await writes(node, on=False) and not node.view.san_maintenance()

"""A write of a WWID that a host has because of `uid_attribute ID_WWN`."""

from typing import Any

import pytest

from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from apply.config.uid_attribute import UID_ATTRIBUTE_HINT
from store.health.cells import NODE_FACTS, Cell

WWN = "0x20150002ac012345"


@pytest.mark.anyio
async def test_a_write_names_the_cause(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    node.runner.observe([Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", "visible": [{"wwid": WWN, "paths": 2}]})])
    node.tick()
    with pytest.raises(EditRejected) as caught:
        await node.writer.change({f"wwid/{WWN}": {}}, ExpectedDigests())
    assert [problem.hint for problem in caught.value.problems] == [UID_ATTRIBUTE_HINT]

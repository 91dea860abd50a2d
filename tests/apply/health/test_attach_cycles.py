"""Thousands of volumes that are attached and detached, which must leave nothing in the collector or its records."""

import gc
from types import FunctionType, ModuleType

import pytest

from apply.config.model import Model, PathmeshDefaults
from apply.health.collect import BASELINES
from apply.health.maps.inputs import MapUsage
from store.health.cells import MULTIPATH_MAP
from tests.apply.health.captured_node import FakeDaemon, Node, W

pytestmark = [pytest.mark.anyio, pytest.mark.slow]


def reachable_objects(root: object) -> int:
    """Return the number of objects that `root` keeps alive, other than code."""
    seen, pending = {id(root): root}, [root]
    while pending:
        for item in gc.get_referents(holder := pending.pop()) + (list(holder) if isinstance(holder, dict) else []):
            if id(item) not in seen and not isinstance(item, type | ModuleType | FunctionType):
                seen[id(item)] = item
                pending.append(item)
    return len(seen)


async def test_records_and_memory_are_level_after_2000_cycles() -> None:
    node, template = Node(), FakeDaemon("03_healthy_2paths").answers
    node.context = {"node": "n1", "model": Model(settings=PathmeshDefaults(learn_window_seconds=0)), "monitor": True}
    no_maps = {**template, "show maps json": '{"major_version": 0, "minor_version": 1, "maps": []}'}
    counts = []
    for cycle in range(2000):
        wwid = f"36001405{cycle:025x}"
        node.script.answers = {command: reply.replace(W, wwid) for command, reply in template.items()}
        node.context["usage"] = MapUsage({wwid: False}, frozenset({wwid}), node.now)
        assert (await node.poll())[wwid].state == "healthy"
        assert [len(baseline.identities) for baseline in (await node.baselines()).values()] == [2]
        node.script.answers = no_maps
        assert MULTIPATH_MAP not in [cell.kind for cell in (await node.poll()).values()]
        assert not await node.records.load(BASELINES)
        if cycle in (199, 1999):
            counts.append(reachable_objects(node.collector))
    assert counts[1] <= counts[0] + 10

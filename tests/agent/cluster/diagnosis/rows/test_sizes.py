"""The comparison of the sizes of a namespace between the nodes."""

from dataclasses import replace

import pytest

from agent.cluster.diagnosis.impact.namespaces import namespace_rows
from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, Expectation, RollUp, Row
from tests.apply.health.nvme.collector_host import CollectorHost


def node(size, state="healthy", of_namespace="healthy"):
    namespaces = [{"wwid": "a", "size_bytes": size, "state": of_namespace}, {"wwid": "b", "size_bytes": 512, "state": "healthy"}]
    controllers = [{"id": "x", "state": "connecting"}, {"id": "y", "state": "live"}]
    detail = {"paths": {"usable": 2}, "path_list": controllers, "namespaces": namespaces, "namespace_count": 2}
    return EffectiveCell(CellState(state), (), Cell(NVME_SUBSYSTEM, "nqn.a", state, (), detail, {"devs": {"x": "nvme0", "y": "nvme1"}}))


def diagnosed(peer, own, excluded=()):
    return diagnose_subsystem("nqn.a", {"n1": peer, "n2": own}, Expectation(frozenset(), wanted=True), excluded)


def test_only_the_smaller_namespace_is_degraded_and_its_step_cannot_shrink_it():
    diagnosis = diagnosed(node(2048), node(1024))
    [finding] = diagnosis.findings
    assert (finding.code, finding.nodes) == ("sizes-differ", ("n2",))
    assert "`pathmesh lun rescan --node n2`" in finding.instructions() and "ns-rescan" not in finding.instructions()
    rows = namespace_rows(Row(NVME_SUBSYSTEM, "nqn.a", RollUp.DEGRADED, diagnosis.nodes, (finding,)))
    assert {name: (row.state, len(row.findings)) for name, row in rows.items()} == {"a": ("degraded", 1), "b": ("healthy", 0)}


@pytest.mark.parametrize(
    ("peer", "own", "excluded"),
    [
        (node(1024), node(1024), ()),
        (node(2048), node(None), ()),
        (node(2048), node(1024), ("n1",)),
        (node(2048, "unknown"), node(1024), ()),
        (node(2048), node(1024, "pending"), ()),
        (node(2048), node(1024, "failed", "failed"), ()),
    ],
)
def test_only_current_sizes_are_compared(peer, own, excluded):
    assert "sizes-differ" not in {finding.code for finding in diagnosed(peer, own, excluded).findings}


@pytest.mark.anyio
async def test_the_other_nodes_have_a_minute_to_see_that_a_namespace_has_grown():
    async def codes_after(seconds):
        host.now += seconds
        [grown] = [cell for cell in await host.collector.poll() if cell.kind == NVME_SUBSYSTEM]
        cells = (EffectiveCell(CellState.HEALTHY, (), cell) for cell in (grown, small))
        return [finding.code for finding in diagnosed(*cells).findings]

    host = CollectorHost()
    small = await host.sees({1: "eui.01"})
    [subsystem] = host.subsystems
    host.subsystems = (replace(subsystem, namespaces=(replace(subsystem.namespaces[0], size_bytes=1024),)),)
    assert [await codes_after(seconds) for seconds in (1, 59, 1)] == [[], [], ["sizes-differ"]]

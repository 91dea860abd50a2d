"""The tasks for maps refuse a native NVMe namespace, unless a node has a map of it."""

import pytest

from agent.cluster.view.queries.lun_names import resolve_task_lun
from apply.cells.nvme_subsystem import ListedNamespace, SubsystemDetail
from store.errors import UsageError
from store.health.cells import NVME_SUBSYSTEM, Cell
from tests.agent.reports.reported_san import lun_cell, ports
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

WWID = "eui.0000000000000001"
SUBSYSTEM = Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), SubsystemDetail(namespaces=[ListedNamespace(1, WWID, 2**30)]).to_plain())


@pytest.mark.parametrize("name", [WWID, "data"])
async def test_a_namespace_is_refused_by_any_name_until_a_node_has_its_map(memory_cluster, name):
    n1 = memory_cluster("n1")["n1"]
    await n1.writer.record({f"wwid/{WWID}": {"alias": "data"}})
    assert resolve_task_lun(n1.view, name) == WWID
    n1.runner.observe([SUBSYSTEM])
    await until("the subsystem", lambda: n1.view.matrix.rows(NVME_SUBSYSTEM))
    with pytest.raises(UsageError) as refusal:
        resolve_task_lun(n1.view, name)
    assert refusal.value.code == "native-namespace"
    n1.runner.observe([SUBSYSTEM, lun_cell("n1", WWID, ports())])
    await until("the map", lambda: n1.view.maps("n1").cells)
    assert resolve_task_lun(n1.view, name) == WWID

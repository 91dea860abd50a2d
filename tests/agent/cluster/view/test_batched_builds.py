"""Building large matrices and configurations in batches or in a worker thread, with the same result as a synchronous build."""

from typing import Any

import pytest

from agent.cluster.view import cluster_view as module
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import ExpectedDigests
from store.health.cells import MULTIPATH_MAP, Cell
from tests.support.stand_ins import make_view, submit_edit

pytestmark = pytest.mark.anyio
LUNS = {f"wwid/3600{number:02}": {"alias": f"l{number}x"} for number in range(12)}


def rows(view: ClusterView) -> Any:
    return view.matrix.row_keys(), {key: view.matrix.rows(key[0])[key[1]] for key in view.matrix.row_keys()}


async def test_rows_built_in_batches_equal_those_built_in_one_pass(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "VIEW_BATCH_SIZE", 3)
    monkeypatch.setattr("agent.cluster.view.matrix.rows.VIEW_BATCH_SIZE", 3)
    node = memory_cluster("n1")["n1"]
    node.view.matrix.track_row_changes()
    await node.writer.change(LUNS, ExpectedDigests())
    node.runner.observe([Cell(MULTIPATH_MAP, f"3600{number:02}", "unexpected") for number in range(8, 16)])
    await node.view.prepare_config()
    node.view.matrix._refresh(3)
    assert node.view.matrix._dirty, "only a part is done"
    version = node.view.matrix.version
    assert rows(node.view) == rows(make_view(node.engine)), "a reader between two batches sees all rows"
    await node.writer.change({min(LUNS): None}, ExpectedDigests())
    await node.view.matrix.refresh_in_batches()
    assert len(node.view.matrix._dirty) <= 3
    assert rows(node.view) == rows(make_view(node.engine))
    changes = node.view.matrix.changes_since(version)
    assert changes is not None and (MULTIPATH_MAP, "360000") in changes.removed
    assert (MULTIPATH_MAP, "360001") in node.view.matrix.pop_row_changes()


async def test_derived_configuration_data_is_computed_before_it_is_requested(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "VIEW_BATCH_SIZE", 3)
    monkeypatch.setattr("agent.cluster.view.matrix.rows.VIEW_BATCH_SIZE", 3)
    node = memory_cluster("n1")["n1"]
    await submit_edit(node.runner, LUNS)
    await node.view.prepare_config()
    model, text = node.view.model_cache(LUNS, {}), node.view.text_cache(LUNS)
    assert node.view.config.model is model and node.view.config.text is text

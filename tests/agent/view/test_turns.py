"""Large matrices and configurations are worked out in turns, or beside the event loop: what is read is as if it had been at once."""

from typing import Any

import pytest

from agent.edits.writer import Expected
from agent.view import cluster_view as module
from agent.view.cluster_view import Picture
from store.health.cells import MULTIPATH_MAP, Cell

pytestmark = pytest.mark.anyio
LUNS = {f"wwid/3600{number:02}": {"alias": f"l{number}x"} for number in range(12)}


def rows(picture: Picture) -> Any:
    return picture.row_keys(), {key: picture.rows(key[0])[key[1]] for key in picture.row_keys()}


async def test_rows_that_were_worked_out_in_turns_are_the_same(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "AT_ONCE", 3)
    node = memory_cluster("n1")["n1"]
    node.picture.watch()
    await node.writer.change(LUNS, Expected())
    node.runner.observe([Cell(MULTIPATH_MAP, f"3600{number:02}", "unexpected") for number in range(8, 16)])
    await node.picture.ready()
    node.picture._refresh(3)
    assert node.picture._dirty, "only a part is done"
    version = node.picture.version
    assert rows(node.picture) == rows(Picture(node.engine)), "who reads meanwhile reads all"
    await node.writer.change({min(LUNS): None}, Expected())
    await node.picture.refreshed()
    assert len(node.picture._dirty) <= 3
    assert rows(node.picture) == rows(Picture(node.engine))
    changes = node.picture.changes(version)
    assert changes is not None and (MULTIPATH_MAP, "360000") in changes.gone
    assert (MULTIPATH_MAP, "360001") in node.picture.moves()


async def test_what_a_configuration_means_is_worked_out_before_it_is_asked(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "AT_ONCE", 3)
    node = memory_cluster("n1")["n1"]
    await node.runner.submit(LUNS)
    await node.picture.ready()
    model, text = node.picture.models(LUNS, {}), node.picture.texts(LUNS)
    assert node.picture.config.model is model and node.picture.config.text is text

"""The audit and the check of a rename have the nodes read their facts again, however many maps the cluster has."""

import pytest

from agent.base.statedir.bootstrap import init_cluster
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.features.audit.commands import run
from tests.support.nodes import LiveNode, make_settings

WWIDS = [f"3624a937{number:025x}" for number in range(2001)]


@pytest.mark.slow
def test_a_large_cluster_is_asked_once_for_each_answer(tmp_path, monkeypatch):
    settings, requests = make_settings(tmp_path), []
    init_cluster(settings, "n1", "san")
    monkeypatch.setattr("agent.features.audit.report.refresh.CONFIRM_SECONDS", 0)
    with LiveNode(settings) as node:
        node.observe(*(Cell(MULTIPATH_MAP, wwid, "healthy", (), {"alias": f"lun{wwid[-3:]}"}, {}, 0.0) for wwid in WWIDS))
        monkeypatch.setattr(node.node.host, "request_polls", lambda *_: requests.append(1) or len(requests))
        assert not node.get("/v1/audit?refresh=0")["refreshed"] and not requests
        assert node.get("/v1/audit")["refreshed"] and len(requests) == 1
        run(settings, "lun", "add", WWIDS[0], "--alias", "other", "--dry-run")
        assert len(requests) == 2

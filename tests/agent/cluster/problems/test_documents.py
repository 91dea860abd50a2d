"""The paths in the details of a problem."""

import pytest

from agent.cluster.problems import documents
from tests.agent.cluster.problems.site import running_site


@pytest.mark.slow
def test_the_paths_of_equal_maps_are_read_once_for_each_node(monkeypatch):
    readings, read = [], documents._unwell_paths
    monkeypatch.setattr(documents, "_unwell_paths", lambda detail: readings.append(detail) or read(detail))
    with running_site(nodes=2) as site:
        site.hosts.fail("CT1")
        site.settle(15)
        [problem] = site.problems()
        readings.clear()
        paths = site.cluster.get(f"/v1/problems/{problem['id']}")["paths"]
    assert min(path["luns"] for path in paths) > 2
    assert len(readings) == 2 * 2  # each node has maps that are in use, and others

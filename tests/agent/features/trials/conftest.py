"""A fixture with two complete agents on a simulated SAN, in virtual time."""

from collections.abc import Iterator

import pytest

from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import virtual_cluster
from tests.agent.features.trials.site import Site


@pytest.fixture
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, 2, 2, iscsi=getattr(request, "param", "fc") == "iscsi")
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(30)
            yield Site(cluster, san)

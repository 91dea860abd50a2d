"""A cluster whose hosts blacklist their LUNs, so that its audit has many equal verdicts."""

from contextlib import contextmanager

from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS, virtual_cluster


@contextmanager
def blacklisting_cluster():
    with virtual_cluster() as cluster:
        san = SimulatedSan(cluster.directory, 2, guests=True)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(3 * POLL_SECONDS)
            (cluster.directory / "n2/etc/conf.d/site.conf").write_text('blacklist {\n devnode "^sd"\n}\n')
            yield cluster


def blacklisted_report():
    with blacklisting_cluster() as cluster:
        return cluster.get("/v1/audit?inventory=1")

"""The states and backups that real agents of earlier releases have written. The drill `upgrade` covers the first release."""

import shutil

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import together, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.upgrades import HostsSnapshot
from scripts.revisions import PREVIOUS_RELEASE
from tests.cluster.old_clusters import old_cluster, problems, wait_in_sync

pytestmark = [pytest.mark.slow, pytest.mark.nightly]


def stored(node):
    return node.get("/v1/cluster/level")["level"], node.get("/v1/config")["digest"]


@pytest.mark.parametrize(("release", "level"), [("119270db", 3), ("f55e4791", 9), ("7e8c65a0", 10), (PREVIOUS_RELEASE, 11)])
def test_a_state_and_its_backup_open_at_their_level_and_no_host_changes(release, level, tmp_path):
    def codes():
        return {code for node in cluster.nodes for code, _ in problems(node)}

    def assert_opens_unchanged(*expected):
        for node in cluster.nodes:
            node.start_agent(wait=False)
        for node in cluster.nodes:
            node.wait_ready()
        together(*cluster.nodes)
        wait_in_sync(cluster)
        wait_for("there is no other problem", lambda: codes() == set(expected), 120)
        with judging_writes():
            assert [stored(node) for node in cluster.nodes] == [before] * 2
        hosts.assert_unchanged()

    san = SimulatedSan(tmp_path, 2, luns=2)
    with old_cluster(release, tmp_path, san) as (cluster, old):
        first = cluster.nodes[0]
        with old.client():
            first.run("defaults", "set", "no-path-retry=12", "learn-window=0")
            first.run("lun", "add", san.wwids["vm-01"], "--alias", "data")
            first.run("lun", "add", san.wwids["vm-02"])
            first.run("config", "rollout", "--wait", "100", seconds=120)
            for node in cluster.nodes:
                node.run("backup", str(node.directory / "backup"))
        before = stored(first)
        assert before[0] == level
        hosts = HostsSnapshot(cluster.nodes)

        for node in cluster.nodes:
            node.stop()
        assert_opens_unchanged()

        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:
            for name in ("state", "keys"):
                shutil.rmtree(node.directory / name)
            node.run("restore", str(node.directory / "backup"))
        assert_opens_unchanged("database-restored")

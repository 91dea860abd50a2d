"""A new node on a host that has the files of an earlier installation."""

import shutil
from collections.abc import Iterator
from typing import Any

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.watermark import read_watermark
from apply.files.ownership_file import OwnershipFile
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.host.tasks.hosted_agent import DATA, OTHER, SPARE, lun_file

pytestmark = pytest.mark.slow

OLD_MAPS = {"data": "on", "other": "on"}


def maps(node: Any) -> dict[str, str]:
    """Return the queueing of each map, by name."""
    return dict(line.split() for line in node.ask_host('show maps raw format "%n %Q"').splitlines() if " " in line)


@pytest.fixture
def cluster() -> Iterator[Any]:
    """Yield a new cluster whose only node is not running yet. An earlier cluster has given its host two maps."""
    with virtual_nodes(1) as cluster:
        [node] = cluster.nodes
        node.luns.write_text(lun_file())
        with cluster.running():
            node.run("lun", "add", DATA, "--alias", "data", "no-path-retry=queue")
            node.run("lun", "add", OTHER, "--alias", "other", "no-path-retry=queue")
            cluster.wait_for("the maps exist", lambda: maps(node) == OLD_MAPS and node.get("/v1/apply")["apply"]["state"] == "in-sync")
        settings = cluster._settings["n1"]
        shutil.rmtree(settings.node.state_dir)
        shutil.rmtree(settings.node.keys_dir)
        init_cluster(settings, "n1", "san")
        yield cluster


def test_only_allow_removals_takes_the_old_luns_away(cluster: Any) -> None:
    [node] = cluster.nodes
    with cluster.running():
        node.run("lun", "add", SPARE, "--alias", "spare", "no-path-retry=queue")
        node.run("lun", "add", OTHER, "--alias", "renamed", "no-path-retry=fail")
        cluster.wait(10)
        assert maps(node) == OLD_MAPS
        result = node.run("apply", "--now", check=False)
        assert (result.returncode, result.stderr.count("not applied: ")) == (1, 2)
        node.stop()
        node.start_agent()
        cluster.wait(10)
        assert maps(node) == {"data": "on", "other": "off", "spare": "on"}, "only a map in use keeps its queueing"
        assert node.get("/v1/apply")["apply"]["state"] == "pending"
        node.run("apply", "--now", "--allow-removals")
        assert maps(node) == {"renamed": "off", "spare": "on"}


@pytest.mark.parametrize("is_same_cluster", [True, False], ids=["same cluster", "no cluster"])
def test_a_node_waits_unless_the_files_name_its_cluster(cluster: Any, is_same_cluster: bool) -> None:
    [node] = cluster.nodes
    paths = cluster._nodes["n1"].host._paths
    file = OwnershipFile(paths.ownership_file, paths.machine_id)
    record = file.read()
    assert record.cluster
    cluster_id = read_watermark(cluster._settings["n1"].node.state_dir).birth.cluster_id
    file.write(replace(record, cluster=cluster_id if is_same_cluster else UNSET))
    with cluster.running():
        node.run("lun", "add", DATA, "--alias", "data", "no-path-retry=queue")
        cluster.wait(30)
        assert maps(node) == ({"data": "on"} if is_same_cluster else OLD_MAPS)

"""The filters and short forms of the commands, against agents in virtual time."""

from collections.abc import Iterator

import pytest

from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.nodes import VirtualNode, virtual_nodes
from tests.support.list_filters import LISTS, assert_filters_work, listed

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def node() -> Iterator[VirtualNode]:
    """Yield a node of a cluster in which vm-02 has failed."""
    with virtual_nodes(2) as cluster:
        san = SimulatedSan(cluster.directory, 2, 3, guests=True)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(40)
            san.fail("vm-02")
            san.write()
            cluster.wait_for("the failure", lambda: cluster.nodes[0].get("/v1/luns/vm-02")["state"] == "failed")
            yield cluster.nodes[0]


def test_filters_select_and_refuse_unknown_names(node: VirtualNode) -> None:
    assert_filters_work(node)
    assert "no node, LUN or guest is named 'n4'" in node.run("status", "n4", check=False).stderr
    assert set(listed(node, "san ls --node n2", "parts", "node")) == {None, "n2"}


def test_an_empty_or_repeated_lun_is_refused(node: VirtualNode) -> None:
    for command in LISTS:
        for options in (["--lun="], ["--lun=vm-02", "--lun=vm-01"]):
            assert node.run(*command.split(), *options, check=False).returncode == 2


def test_a_list_of_names_gets_the_rule(node: VirtualNode) -> None:
    for command in (*LISTS, "status", "matrix"):
        for option, names in (("--node", "n1,n2"), ("--lun", "vm-01,vm-02")):
            result = node.run(*command.split(), option, names, check=False)
            assert result.returncode == 1 and f"{option} takes one name" in result.stderr, (command, result.stderr)
    assert "Repeat --node for each name" in node.run("lun", "rescan", "--node", "n1,n2", check=False).stderr
    assert "one name" not in node.run("status", "--node", "n9", check=False).stderr


def test_a_healthy_lun_does_not_change_the_verdict(node: VirtualNode) -> None:
    filtered = node.run("status", "--lun", "vm-01").stdout
    assert filtered.splitlines()[0] == node.run("status").stdout.splitlines()[0]
    assert "1 selected" in filtered and "vm-02" in filtered


def test_short_forms(node: VirtualNode) -> None:
    assert node.run("guest", "101").stdout == node.run("guest", "show", "101").stdout
    assert node.run("matrix", "n2").stdout == node.run("matrix", "--node", "n2").stdout
    assert "write --wait=2m" in node.run("san", "ok-to-stop", "CT0", "--wait", "2m", check=False).stderr
    assert "time limit" not in node.run("san", "ok-to-stop", "nothing", "--wait", check=False).stderr


def test_storages_and_tasks_are_selected(node: VirtualNode) -> None:
    wwid = node.get("/v1/luns/vm-01")["wwid"]
    node.run("storage", "add", "multipath", "maps")
    node.run("storage", "add", "lvm", "data", "vgname=data", f"base=maps:{wwid}", "nodes=n1")
    for option, has_data in {"--node=n1": True, "--node=n2": False, "--lun=vm-01": True, "--lun=vm-02": False}.items():
        storages = listed(node, f"storage ls {option}", "storages", "id")
        assert "maps" in storages and ("data" in storages) == has_data, option
    node.run("lun", "rescan", "--node=n1", "--no-wait")
    assert listed(node, "task ls --node n1", "tasks", "operation") == ["rescan"]
    assert listed(node, "task ls --node n2", "tasks", "id") == listed(node, "task ls --lun vm-01", "tasks", "id") == []


def test_a_disabled_lun_with_the_name_of_a_route_is_found(node: VirtualNode) -> None:
    wwid = "360014050000000100004000800000099"
    node.run("lun", "add", wwid, "disable=1")
    node.run("lun", "set", wwid, "--alias", "scan")
    assert listed(node, "lun ls --lun scan", "wwids", "wwid") == [wwid]
    assert listed(node, "node ls --lun scan", "nodes", "node") == listed(node, "san ls --lun scan", "parts", "id") == []

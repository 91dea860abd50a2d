"""A retired LUN that comes back, with complete agents in virtual time."""

from collections.abc import Iterator
from typing import Any

import pytest

from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes, virtual_nodes

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]


class UnusedSan(SimulatedSan):
    def _users(self, *_: Any) -> Iterator[str]:
        yield "open = false"


@pytest.fixture
def site() -> Iterator[tuple[VirtualNodes, str]]:
    with virtual_nodes(2) as cluster:
        san = UnusedSan(cluster.directory, 2, 2, setup="pure-fc")
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            yield cluster, san.wwids["vm-02"]


def codes(node: VirtualNode) -> set[tuple[str, str]]:
    return {(finding["code"], name) for finding in node.get("/v1/status")["findings"] for name in finding["nodes"]}


def advises_adding(node: VirtualNode, wwid: str) -> bool:
    commands = (["status"], ["doctor"], ["audit"], ["lun", "scan"], ["lun", "show", wwid], ["lun", "set", wwid, "min-paths=1"])
    results = [node.run(*command, check=False) for command in commands]
    return any("lun add" in result.stdout + result.stderr for result in results)


def test_a_retired_lun_is_reported_until_it_is_added_again(site: tuple[VirtualNodes, str]) -> None:
    cluster, wwid = site
    n1, n2 = cluster.nodes
    n1.etc.with_suffix(".conf").write_text("defaults {\n\tfind_multipaths yes\n}\n")
    n1.ask_host("reconfigure")
    cluster.wait(30)
    assert "You can now unmap" in n1.run("lun", "retire", "vm-02", "--yes", "--with-volumes").stdout
    [task] = n1.get("/v1/tasks")["tasks"]
    assert codes(n1) == set()

    n1.run("lun", "rescan")
    n1.run("defaults", "set", "no-path-retry=18")  # an apply looks for LUNs without a map
    cluster.wait(30)
    assert codes(n1) == {("retired-paths-back", "n1"), ("retired-paths-back", "n2")}
    assert n1.run("check").returncode == 0 and "retired-paths-back" in n1.run("doctor").stdout
    assert not advises_adding(n1, wwid)

    (n2.etc / "wwids").write_text((n2.etc / "wwids").read_text() + f"/{wwid}/\n")
    n2.ask_host("reconfigure")
    cluster.wait_for("the map is reported", lambda: ("retired-map-back", "n2") in codes(n1), 60)
    report = n1.get(f"/v1/tasks/{task['id']}")
    assert report["state"] == "failed" and "Do not unmap" in report["message"]
    assert not advises_adding(n1, wwid)

    n1.run("lun", "add", wwid)
    cluster.wait_for("the LUN is no longer retired", lambda: codes(n1) == set(), 60)


def test_a_retired_lun_that_returns_through_one_controller_is_not_given_more_paths() -> None:
    with virtual_nodes(2) as cluster:
        (n1, n2), san = cluster.nodes, UnusedSan(cluster.directory, 2, 2)
        san.write()
        wwid = san.wwids["vm-02"]
        first, name, rest = san.lun_file("n2").partition(f'wwid = "{wwid}"')
        head, *paths = rest.split("[[lun.path]]")
        one_controller = first + name + "[[lun.path]]".join([head, *(f"{path}prio = 10\n" for path in paths[1::2])])
        n2.luns.write_text(one_controller)
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(30)
            n1.run("lun", "retire", "vm-02", "--yes", "--with-volumes")
            assert "found no new LUN" in n1.run("lun", "rescan", "--node", "n1").stdout
            (n1.etc / "wwids").write_text((n1.etc / "wwids").read_text() + f"/{wwid}/\n")
            n1.ask_host("reconfigure")
            n2.luns.write_text(one_controller.replace("open = false", "open = true"))
            n2.run("lun", "rescan", "--node", "n2")
            (n2.etc / "wwids").write_text((n2.etc / "wwids").read_text() + f"/{wwid}/\n")
            n2.ask_host("reconfigure")
            cluster.wait(90)
            status, audit = n1.get("/v1/status"), n1.run("audit", check=False).stdout
            assert {("retired-map-back", "n2"), ("no-optimized", "n2")} <= codes(n1)
            assert all(problem["hint"].startswith("Do not unmap") for problem in status["problems"]), status["problems"]
            assert "lun-on-one-controller" not in audit

            n2.luns.write_text(one_controller.replace(name, f"{name}\nunmapped = true").replace("open = false", "open = true"))
            cluster.wait(40)
            hints = [
                item["hint"] for item in n1.get("/v1/status")["findings"] if item["code"] == "retired-map-back" and "n2" in item["nodes"]
            ]
            assert [f"pathmesh lun retire {wwid} --dead" in hint for hint in hints] == [True]


def test_the_order_that_the_refusal_for_managed_multipath_gives_removes_the_lun() -> None:
    with virtual_nodes(1) as cluster:
        [n1], san = cluster.nodes, UnusedSan(cluster.directory, 1, 2, iscsi=True)
        san.write()
        wwid = san.wwids["vm-02"]
        n1.storage_cfg.parent.mkdir(exist_ok=True)
        n1.storage_cfg.write_text("")
        with cluster.running():
            configure(cluster.run, san)
            n1.storage_cfg.write_text("iscsi: pve\n\tportal 192.0.2.1\n\ttarget iqn.2004-04.com.example:array0\n\tmanaged-multipath 1\n")
            cluster.wait_for("the second manager is reported", lambda: ("duplicate-multipath-owner", "n1") in codes(n1), 90)
            refusal = n1.run("lun", "retire", "vm-02", "--yes", check=False)
            assert refusal.returncode == 1 and "`multipathd disablequeueing map vm-02`" in refusal.stderr
            assert n1.ask_host("disablequeueing map vm-02") == "ok\n"
            san.unmap("vm-02")
            san.write()
            cluster.wait(10)
            n1.run("lun", "retire", wwid, "--dead", "--yes")
            assert wwid not in n1.ask_host("show maps json") + n1.ask_host("show paths format %w")

"""Twelve faults and weaknesses of a SAN, as three complete agents in virtual time report them.

Each node has the host ports hba0 (fabric A) and hba1 (fabric B). Each of the controllers CT0 and CT1 has the ports FC0 (fabric A) and
FC1 (fabric B). The tests share one cluster, but each gets a new array with five LUNs, so that no path has a history of failures.
"""

import itertools
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from scripts.cluster.san import SimulatedSan
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow

LUNS = 5
FAILING_OR_VANISHING = pytest.mark.parametrize("vanish", [False, True], ids=["fail", "vanish"])


class Site:
    """The cluster and its current array."""

    def __init__(self, cluster: VirtualNodes, san: SimulatedSan) -> None:
        self.cluster, self.nodes, self.san = cluster, cluster.nodes, san
        self.n1 = cluster.nodes[0]

    def connect(self) -> None:
        """Replace the previous array, and wait until all nodes see exactly this array's links, all of them up."""
        self.san.write()
        luns = "".join(f"wwid: {wwid}\n\talias {name}-{self.san.serial}\n\n" for name, wwid in self.san.wwids.items())
        config = f"defaults: global\n\tlearn-window 0\n\nmultipath: san\n\n{luns}"
        self.n1.client.request("PUT", "/v1/config", body=config, if_match=self.n1.client.request("GET", "/v1/config").digest())
        expected = sorted(
            (node, self.port(link.host.name), self.port(link.array.name), "up", LUNS)
            for node in self.san.node_names
            for link in self.san.links(node)
            if not any(map(link.uses, self.san.unzoned))
        )
        self.expect(
            lambda node: sorted(
                (link["node"], link["host_port"], link["array_port"], link["state"], link["paths"]) for link in node.get("/v1/san")["links"]
            ),
            expected,
        )
        if not self.san.unzoned:  # otherwise a node may be degraded, because it has fewer paths than its peers
            self.expect(lambda node: node.get("/v1/status")["cluster_state"], "healthy")

    def port(self, name: str) -> str:
        """Return the ID of one of the simulated SAN's ports."""
        ports = [*self.san.array_ports, *(port for node in self.san.node_names for port in self.san.host_ports(node))]
        address = next(port.address for port in ports if port.name == name)
        port = f"iscsi:{address}" if self.san.iscsi else f"fc:{address}"
        if name.startswith("CT"):
            return f"{port}:3260" if self.san.iscsi else port
        return f"{name.partition('-')[0]}/{port}"

    def part(self, kind: str, port: str) -> str:
        """Return the ID of the controller or fabric that an array port belongs to."""
        parts = self.n1.get("/v1/san")["parts"]
        owner = next(part[kind] for part in parts if part["id"] == self.port(port))
        return str(next(part["id"] for part in parts if part["kind"] == kind and owner in (part["id"], part["name"])))

    def fail(self, *parts: str, vanish: bool = False) -> None:
        self.san.fail(*parts, vanish=vanish)
        self.san.write()

    def restore(self, *parts: str) -> None:
        self.san.restore(*parts)
        self.san.write()

    def expect(self, read: Callable[[VirtualNode], Any], expected: Any) -> None:
        """Wait until `read` returns the expected value on every node that runs."""

        def check(node: VirtualNode) -> bool:
            if (actual := read(node)) != expected:
                raise KeyError(actual)  # `wait_for` shows it if the time runs out
            return True

        for node in self.nodes:
            if node.is_running:
                self.cluster.wait_for(f"{node.name} reports {expected}", lambda node=node: check(node))

    def causes(self, *paths: int) -> list[Any]:
        """Wait until all nodes report the same causes with these numbers of paths, and return the causes in that order."""

        def read(node: VirtualNode) -> list[Any]:
            return sorted(node.get("/v1/san")["causes"], key=lambda cause: (cause["paths"], cause["id"]))

        self.expect(lambda node: [cause["paths"] for cause in read(node)], list(paths))
        self.expect(lambda node: read(node) == read(self.n1), True)
        return read(self.n1)

    def ok_to_stop(self, part: str, answer: str) -> Any:
        """Wait until all nodes give this answer, check the command's exit status, and return its result."""
        self.expect(lambda node: node.get(f"/v1/san/ok-to-stop?parts={part}&settle=0")["answer"], answer)
        done = self.n1.run("san", "ok-to-stop", part, "--settle", "0", "-o", "json", check=False)
        result = json.loads(done.stdout)
        assert (result["answer"], done.returncode) == (answer, 0 if answer == "yes" else 1), done
        return result


@pytest.fixture(scope="module")
def new_array() -> Iterator[Callable[..., Site]]:
    """Return a function that connects the shared cluster to a new array. Its arguments are those of `SimulatedSan`."""
    serials = itertools.count(1)
    with virtual_nodes(3) as cluster:

        def connect(**options: Any) -> Site:
            site = Site(cluster, SimulatedSan(cluster.directory, luns=LUNS, serial=next(serials), **options))
            site.connect()
            return site

        SimulatedSan(cluster.directory, luns=0).write()
        with cluster.running():
            yield connect


def counts(cause: Any) -> tuple[int, int, int]:
    """Return a cause's LUNs, its nodes, and the fewest paths that a LUN has left."""
    return cause["luns"], cause["nodes"], cause["paths_left"]


@FAILING_OR_VANISHING
def test_a_pulled_host_port(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("n2-hba0", vanish=vanish)
    [cause] = site.causes(2 * LUNS)
    assert cause["parts"][0] == site.port("n2-hba0") and counts(cause) == (LUNS, 1, 2), cause


@FAILING_OR_VANISHING
def test_a_dead_array_port(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("CT0.FC0", vanish=vanish)
    [cause] = site.causes(3 * LUNS)
    assert cause["parts"] == [site.port("CT0.FC0")] and counts(cause) == (LUNS, 3, 3), cause
    for command in ("status", "check"):
        assert cause["message"].removesuffix(".") in " ".join(site.n1.run(command, check=False).stdout.split())


@FAILING_OR_VANISHING
def test_a_dead_controller(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("CT0", vanish=vanish)
    [cause] = site.causes(6 * LUNS)
    assert cause["parts"] == [site.part("controller", "CT0.FC0")] and counts(cause) == (LUNS, 3, 2), cause


@FAILING_OR_VANISHING
def test_a_dead_controller_that_is_unknown_gives_two_ports(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array(vendor="ACME", product="Disk")
    site.fail("CT0", vanish=vanish)
    assert sorted(cause["parts"] for cause in site.causes(3 * LUNS, 3 * LUNS)) == [[site.port("CT0.FC0")], [site.port("CT0.FC1")]]


@FAILING_OR_VANISHING
def test_a_dead_switch(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("A", vanish=vanish)
    [cause] = site.causes(6 * LUNS)
    assert cause["parts"] == [site.part("fabric", "CT0.FC0")] and counts(cause) == (LUNS, 3, 2), cause


@FAILING_OR_VANISHING
def test_two_independent_faults(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("n1-hba0", "CT1.FC1", vanish=vanish)
    host, array = site.causes(2 * LUNS, 3 * LUNS)
    assert host["parts"][0] == site.port("n1-hba0") and counts(host) == (LUNS, 1, 1), host
    assert array["parts"] == [site.port("CT1.FC1")] and counts(array) == (LUNS, 3, 1), array


@FAILING_OR_VANISHING
def test_a_removed_zone_blames_neither_port(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("n3-hba1+CT0.FC1", vanish=vanish)
    [cause] = site.causes(LUNS)
    assert cause["parts"] == [f"link:{site.port('n3-hba1')}>{site.port('CT0.FC1')}"], cause
    assert counts(cause) == (LUNS, 1, 3), cause


@FAILING_OR_VANISHING
def test_an_unmapped_lun_blames_no_part(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array()
    site.fail("vm-04", vanish=vanish)
    [cause] = site.causes(12)
    assert (cause["id"], cause["parts"]) == (f"lun:{site.san.wwids['vm-04']}", []) and counts(cause) == (1, 3, 0), cause
    assert {link["state"] for link in site.n1.get("/v1/san")["links"]} <= {"up", "degraded"}


@FAILING_OR_VANISHING
def test_two_paths_per_node_leave_three_suspects(new_array: Callable[..., Site], vanish: bool) -> None:
    site = new_array(unzoned=["CT0.FC1", "CT1.FC0"])
    fabric = site.part("fabric", "CT0.FC0")
    site.fail("CT0.FC0", vanish=vanish)
    [cause] = site.causes(3 * LUNS)
    assert set(cause["parts"]) == {site.port("CT0.FC0"), site.part("controller", "CT0.FC0"), fabric}, cause

    site.fail("A", vanish=vanish)  # The host ports now report that their link is down.
    site.expect(lambda node: [cause["parts"] for cause in node.get("/v1/san")["causes"]], [[fabric]])


def test_a_node_that_is_zoned_to_one_controller(new_array: Callable[..., Site]) -> None:
    site = new_array(unzoned=["n3+CT1"])
    assert site.causes() == []
    site.expect(
        lambda node: [item["nodes"] for item in node.get("/v1/status")["findings"] if item["code"] == "single-point-of-failure"], [["n3"]]
    )
    audit = site.n1.get("/v1/san/audit")["findings"]
    assert any("n3" in item["message"] and "CT0" in item["message"] for item in audit), audit
    lost = site.ok_to_stop(site.part("controller", "CT0.FC0"), "no")["would_lose"]
    assert sorted((entry["node"], entry["lun"]) for entry in lost) == [("n3", wwid) for wwid in site.san.wwids.values()]
    site.ok_to_stop(site.part("controller", "CT1.FC0"), "yes")


def test_a_node_whose_paths_do_not_return_after_a_controller_restart(new_array: Callable[..., Site]) -> None:
    site = new_array()
    first, second = site.part("controller", "CT0.FC0"), site.part("controller", "CT1.FC0")
    site.fail("CT0", "n2+CT0", vanish=True)
    site.causes(6 * LUNS)
    site.restore("CT0")
    [cause] = site.causes(2 * LUNS)
    assert cause["parts"] == [f"node-controller:n2>{first.removeprefix('controller:')}"] and counts(cause) == (LUNS, 1, 2), cause
    assert {entry["node"] for entry in site.ok_to_stop(second, "no")["would_lose"]} == {"n2"}

    site.restore()
    site.ok_to_stop(second, "yes")
    assert site.n1.get(f"/v1/san/ok-to-stop?parts={second}&settle=3600")["answer"] == "unknown"
    site.n1.run("san", "ok-to-stop", second, "--wait", "--settle", "2", "--max-wait", "60")


def test_a_silent_node_is_no_witness(new_array: Callable[..., Site]) -> None:
    site = new_array()
    for port, name in (("CT0.FC0", "red"), ("CT0.FC1", "blue")):
        site.n1.run("san", "label", site.port(port), "--fabric", name)
    site.expect(lambda node: {part["name"] for part in node.get("/v1/san")["parts"] if part["kind"] == "fabric"}, {"red", "blue"})
    fabric, n3 = "red", site.nodes[2]
    n3.stop()
    try:
        assert "n3" in " ".join(site.ok_to_stop(fabric, "unknown")["reasons"])
        site.n1.run("node", "maintenance", "n3", "on")
        assert site.ok_to_stop(fabric, "yes")["left_out"] == ["n3"]
        site.fail("CT0.FC0")
        [cause] = site.causes(2 * LUNS)
        assert cause["parts"] == [site.port("CT0.FC0")] and counts(cause) == (LUNS, 2, 3), cause
    finally:
        site.n1.run("node", "maintenance", "n3", "off", check=False)
        n3.start_agent()


def test_an_iscsi_array_of_an_unknown_vendor_needs_labels(new_array: Callable[..., Site]) -> None:
    site = new_array(vendor="ACME", product="Disk", iscsi=True)
    site.n1.run("san", "label", site.port("CT0.ETH0"), "--controller", "left")
    site.ok_to_stop(site.port("CT0.ETH0"), "yes")
    site.ok_to_stop("left", "unknown")
    assert site.n1.get("/v1/san/audit")["not_checked"]

    site.n1.run("san", "label", site.port("CT0.ETH1"), "--controller", "left")
    site.n1.run("san", "label", site.port("CT1.ETH0"), site.port("CT1.ETH1"), "--controller", "right")
    site.ok_to_stop("left", "yes")
    assert not site.n1.get("/v1/san/audit")["not_checked"]

"""A failure that one node reports before the others: the second candidate, and the alerts of complete agents in virtual time."""

import contextlib
from collections.abc import Iterator
from typing import Any, NamedTuple
from unittest.mock import patch

import pytest

from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.faults.unconfirmed import with_unconfirmed_parts
from agent.cluster.san.paths import PathState
from agent.features.alerts.destinations import Destination
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.scenarios import TWO_PATHS, Scenario, scenario
from tests.agent.cluster.san.setups.nodes import VirtualNodes, virtual_nodes

FAILED = PathState.FAILED


def candidates(world: Scenario, recent_port: str = "") -> list[tuple[str, str | None]]:
    """Return both candidates of each cause. The links to `recent_port`, or else all links, have just failed."""
    san = world.san()
    recent = {link for link in san.links if recent_port in ("", san.port_name(link.array_port))}
    before = find_causes(san)
    causes = with_unconfirmed_parts(san, before, recent)
    assert [cause._replace(unconfirmed=None) for cause in causes] == before
    return [(cause.parts[0].title, cause.unconfirmed and cause.unconfirmed.title) for cause in causes]


def test_each_node_that_is_early_also_names_the_array_port() -> None:
    world = scenario(cabling=TWO_PATHS).set(FAILED, node=("n1", "n2"), target="a0")
    assert candidates(world) == [("host port h1 of n1", "array port a0"), ("host port h1 of n2", "array port a0")]
    assert candidates(world.set(FAILED, target="a0")) == [("array port a0", None)]


@pytest.mark.parametrize(("paths", "shared"), [({"target": ("a0", "b0")}, "controller C0"), ({"host": "h1"}, "fabric A")])
def test_the_second_candidate_explains_all_links(paths: dict[str, Any], shared: str) -> None:
    assert [second for _, second in candidates(scenario().set(FAILED, node="n1", **paths))] == [shared]


def test_a_part_through_which_the_same_node_works_is_no_candidate() -> None:
    world = scenario(cabling=[(host, target) for host in ("h1", "h2") for target in ("a0", "a1")], fabrics=False)
    assert candidates(world.set(FAILED, node="n1", host="h1")) == [("host port h1 of n1", None)]


def test_a_host_port_without_a_link_to_its_switch_is_named_alone() -> None:
    world = scenario(cabling=TWO_PATHS).set(FAILED, node="n1", host="h1").report("n1", "h1", link="down")
    assert candidates(world) == [("host port h1 of n1", None)]


def test_only_the_recent_links_need_an_explanation() -> None:
    world = scenario().set(FAILED, node="n1", host="h1")
    assert candidates(world, "a1") == [("host port h1 of n1", "array port a1")]
    assert candidates(world, "no port") == [("host port h1 of n1", None)]


class Site(NamedTuple):
    """Two nodes, their SAN, and the alerts that they have sent."""

    cluster: VirtualNodes
    san: SimulatedSan
    alerts: list[dict[str, Any]]

    def show(self, node: str, seconds: float) -> None:
        """Let one node's multipathd notice the current faults, and wait."""
        (self.cluster.directory / node / "luns.toml").write_text(self.san.lun_file(node))
        self.cluster.wait(seconds)


@contextlib.contextmanager
def running_site(setup: str = "nas") -> Iterator[Site]:
    alerts: list[dict[str, Any]] = []

    async def send(message: dict[str, Any]) -> None:
        alerts.append(message)

    settings = {"multipath": {"poll_interval_ms": 2000}, "alerts": {"program": "/bin/true"}}
    with (
        patch("agent.features.alerts.loop.configured_destinations", lambda *_: [Destination("test", "test", send)]),
        patch("agent.features.alerts.loop.PAUSE_FACTOR", 0),  # the pause depends on the speed of the machine
        virtual_nodes(2, settings) as cluster,
    ):
        san = SimulatedSan(cluster.directory, 2, 2, setup=setup)
        san.write()
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(40)
            yield Site(cluster, san, alerts)


@pytest.mark.slow
def test_the_first_alert_names_both_candidates_and_the_status_follows_the_evidence() -> None:
    def messages() -> list[str]:
        return [problem["message"] for problem in site.cluster.get("/v1/status")["problems"]]

    doubt = "may not have noticed yet, so the cause may also be array port 10.0.1.200:3260"
    with running_site() as site:
        site.san.fail("nas.eth0")
        site.show("n1", 8)  # one poll, and the usual delay of an alert
        [alert] = site.alerts
        assert alert["subject"].endswith("one path left: array port 10.0.1.200:3260 or host port 10.0.1.1 of n1")
        assert doubt in alert["text"] and doubt in site.cluster.get("/v1/san", on="n2")["causes"][0]["message"]

        site.cluster.wait(15)
        assert doubt in messages()[0]
        site.cluster.wait(15)
        assert "host port 10.0.1.1 of n1" in messages()[0] and "array port" not in messages()[0], "n2 has had time to notice"

        site.show("n2", 10)
        assert messages()[0].startswith("All 4 paths to array port 10.0.1.200:3260") and "noticed" not in messages()[0]
        assert len(site.alerts) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "part", "outages", "kinds"),
    [("pure-fc", "CT0", [(60, 80)], ["problem", "resolved"]), ("nas", "nas.eth0", [(8, 12)] * 5, ["problem", "change"])],
    ids=["a controller restarts", "a port flaps"],
)
def test_the_second_candidate_causes_no_further_alert(setup: str, part: str, outages: list[tuple[int, int]], kinds: list[str]) -> None:
    with running_site(setup) as site:
        for down, up in outages:
            for change, seconds in ((site.san.fail, down), (site.san.restore, up)):
                change(part)
                site.show("n1", 8)
                assert site.alerts, "the first alert does not wait for n2"
                site.show("n2", seconds)
        assert [alert["kind"] for alert in site.alerts] == kinds
        assert "may not have noticed" in site.alerts[0]["text"]

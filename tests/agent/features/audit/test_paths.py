"""The checks that each path can carry data, and their effect on `ok-to-stop`."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.base.settings.schema import MultipathSettings
from agent.cluster.san.labels import PortLabel
from agent.features.audit.checks.paths import CHECKS
from agent.features.audit.facts.paths import PathReader
from agent.features.audit.model.check import Examined, NotChecked, Note, Warn
from apply.cells.audit.facts import Reading, read_facts
from apply.cells.audit.paths import CounterGrowth, PathFacts, ProbedLink
from scripts.golden.host.audit_paths import PATH_FACTS
from store.codes.entry import Effect
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.cluster.san.questions import ask, one_node, working
from tests.agent.features.audit.evidence import evidence_of


def facts(*outcomes, mtu=9000):
    """Return the outcomes on the networks 1, 2 and so on."""
    links = []
    for net, outcome in enumerate(outcomes, 1):
        peer, unchecked = f"10.0.{net}.10", "" if outcome else "no answer"
        links.append(ProbedLink(f"10.0.{net}.11", f"{peer}:3260", peer, "", f"eth{net}", mtu, mtu, outcome, unchecked))
    return PathFacts(links)


def lun(wwid, *networks):
    paths = [{"id": f"iscsi:10.0.{net}.11>10.0.{net}.10:3260,1,iqn.2001-05.com.example:{wwid}", "class": "active"} for net in networks]
    return Cell(MULTIPATH_MAP, wwid, "healthy", (), {"path_list": paths})


def results(**nodes):
    evidence = evidence_of(**nodes)
    return [result for check in CHECKS for result in check.run(evidence) if not isinstance(result, Examined)]


def test_only_examined_links_are_counted():
    def counts(**nodes):
        evidence = evidence_of(**nodes)
        return [sum(result.objects for result in check.run(evidence) if isinstance(result, Examined)) for check in CHECKS]

    assert counts(n1=[PathFacts()]) == [0, 0, 0]
    assert counts(n1=[facts("passed", "")], n2=[facts("standard")]) == [2, 2, 3]


def test_a_failure_is_a_problem_only_if_the_same_array_passes_elsewhere():
    luns = [lun("a", 1, 2), lun("b", 3)]
    assert results(n1=[facts("passed", "passed", "standard"), *luns]) == []
    (broken,) = results(n1=[facts("passed", "failed"), *luns])
    assert (broken.broken, broken.luns, broken.failover) == (True, ["a"], Effect.REFUTES)
    assert "`ping -c 3 -M do -s 8972 -I 10.0.2.11 10.0.2.10`" in broken.cure
    all_fail = [facts("failed", "failed", "passed"), *luns]
    assert [(result.broken, result.key == broken.key, result.failover) for result in results(n1=all_fail)] == [(False, False, None)] * 2
    assert [result.broken for result in results(n1=all_fail, n2=[facts("passed"), *luns])] == [True, True]


def test_an_unanswered_probe_is_not_checked():
    [gap] = results(n1=[facts("passed", "")])
    assert (type(gap), gap.reason) == (NotChecked, "the path to 10.0.2.10:3260: no answer")


def test_a_session_without_a_connection_needs_no_pings():
    link = msgspec.structs.replace(facts("").links[0], unchecked="the session has no connection")
    [gap] = results(n1=[PathFacts([link])])
    assert gap.settle.startswith("Restore the connection")


@pytest.mark.parametrize(
    ("mtus", "nodes"), [((9000, 9000, 9216), []), ((1500, 1500), []), ((9000, 1500), ["n2"]), ((9000, 1500, 1500), ["n1"])]
)
def test_the_node_with_the_unusual_mtu_is_named(mtus, nodes):
    reports = {f"n{number}": [facts("standard", mtu=mtu)] for number, mtu in enumerate(mtus, 1)}
    assert [result.node for result in results(**reports)] == nodes


def test_the_loopback_interface_is_not_compared():
    own_target = PathFacts([ProbedLink("10.0.1.10", "10.0.1.10:3260", "10.0.1.10", "", "lo", 65536, 65536, "passed")])
    assert results(n1=[facts("standard", mtu=1500)], n2=[own_target]) == []


@pytest.mark.parametrize(("serious", "kind"), [(True, Warn), (False, Note)])
def test_only_serious_growth_warns(serious, kind):
    report = PathFacts(growing=[CounterGrowth("crc", "eth1", serious)], unchecked_counters=["no counters"])
    assert list(map(type, results(n1=[report]))) == [NotChecked, kind]


@pytest.mark.parametrize(
    ("reading", "answer", "codes"),
    [
        (Reading(facts("passed", "passed")), "yes", []),
        (Reading(facts("failed", "passed")), "yes", []),
        (Reading(facts("passed", "failed")), "unknown", []),
        (Reading(facts("passed", "failed"), "too slow"), "unknown", []),
        (Reading(facts("failed", "failed")), "yes", ["large-pings"]),
        (Reading(facts("passed", "")), "yes", ["mtu-probe"]),
        (Reading(facts("passed")), "yes", ["mtu-probe"]),
        (Reading(facts("passed", "passed"), "too slow"), "yes", ["mtu-probe"]),
        (Reading(None, "an older version"), "yes", ["mtu-probe"]),
        (Reading(PathFacts(simulated=True)), "yes", []),
    ],
)
def test_ok_to_stop_does_not_rely_on_a_broken_path_and_names_unproven_ones(reading, answer, codes):
    labels = {f"iscsi:10.0.{net}.10:3260": PortLabel(controller=f"c{net}") for net in (1, 2)}
    san = one_node(working(*((f"iscsi:10.0.{net}.11", f"iscsi:10.0.{net}.10:3260") for net in (1, 2))), labels=labels)
    verdict = ask(san, "10.0.1.10", probes={"n1": reading})
    assert verdict.answer == answer
    assert [entry.topic for entry in verdict.not_checked if "from n1 to 10.0.2.10:3260" in entry.message] == codes


@pytest.mark.anyio
async def test_a_simulated_host_does_not_look_for_the_sessions_of_the_machine():
    access = SimpleNamespace(is_real=False, has_tools=True)
    host = SimpleNamespace(access=access, settings=SimpleNamespace(multipath=MultipathSettings()))
    assert await PathReader(host).read(requested=True) == PathFacts(simulated=True)


def test_the_golden_cell_is_readable():
    file = Path(__file__).parents[3] / "data/golden/audit_paths-1/paths.cell"
    assert read_facts(msgspec.msgpack.decode(file.read_bytes(), type=Cell), PathFacts) == Reading(PATH_FACTS)

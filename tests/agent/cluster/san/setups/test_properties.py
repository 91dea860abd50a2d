"""`san ok-to-stop` against an oracle that knows the true wiring. Run pytest with `-s` to see the share of "cannot tell"."""

import subprocess
import sys
from collections import Counter

import pytest

from agent.cluster.san.checks import path_doubts
from tests.agent.cluster.san.setups.cluster import NODES
from tests.agent.cluster.san.setups.hosts import User
from tests.agent.cluster.san.setups.properties import play, summary, violations
from tests.agent.cluster.san.setups.scenario import Label, Round, Scenario, draw

pytestmark = pytest.mark.slow

ORDINARY_SEEDS = (3,)
SEEDS = [pytest.param(seed, marks=() if seed in ORDINARY_SEEDS else pytest.mark.nightly) for seed in range(91)]


def hiding(fact, setup, *faults, user=None, labelled=(), **more):
    """Return a scenario with one round, in which no node can read a fact. `user` uses one path of n2."""
    users = {"n2": {0: User(user, 0)}} if user else {}
    return Scenario(setup, [Round(faults)], labelled, users=users, unreadable=dict.fromkeys(NODES, fact), **more)


# Chance rarely combines an unreadable fact with the danger that only this fact reveals.
EXAMPLES = {
    "mount on a path": hiding("mounts", "nas", user="mount"),
    "guest beside the map": hiding("open files", "nas", user="vm", maps_first=True),
    "volume beside the map": hiding("holders", "nas", user="container", maps_first=True),
    "disk without an ID": hiding("disk IDs", "direct-sas", user="mount"),
    "virtual host ports": hiding("host ports", "npiv", "n2+B"),
    "one card": hiding("adapters", "npiv", "n2+B"),
    "unknown host ports": hiding("host addresses", "pure-fc", "n2+B", user="vm"),
    "unknown portals": hiding("array addresses", "me5-iscsi", "ctrl-B", user="vm"),
    "wrong controller": hiding(
        "port groups", "me5-iscsi", "n2+ctrl-B", labelled=["controller"], bad_label=Label("A0", "controller", "ctrl-B")
    ),
    "wrong fabric": hiding("fabric names", "pure-fc", "n2+B", labelled=["fabric"], bad_label=Label("n2-hba0", "fabric", "B")),
    "wrong array": hiding("node names", "ibm-fc", labelled=["array", "controller"], bad_label=Label("node1.v1", "array", "typo")),
    "takeover without labels": hiding("link states", "ontap-svms", "node1"),
    "lost NVMe controller": hiding("NVMe states", "nvme-tcp", "n2+B"),
    "unknown NVMe portals": Scenario("nvme-tcp", [Round(["n2+B"])], unreadable={"n2": "NVMe addresses"}),
    "unknown NVMe subsystem": Scenario("nvme-tcp", [Round(["n2+B"])], unreadable={"n2": "NVMe names"}),
    "one port name": Scenario("pure-fc", [Round(["n2+B"], vanish=True)], ["fabric"], unreadable={"n2": "array addresses"}),
    "mount on a dead path": Scenario(
        "pure-fc", [Round(["CT1.FC1"])], users={"n2": {0: User("mount", 3)}}, maps_first=True, unreadable={"n2": "host ports"}
    ),
    "dead SAS LUN": Scenario("direct-sas", [Round(["n2"])], (), users={"n2": {0: User("vm")}}),
}
ORDINARY_EXAMPLES = ("one port name", "dead SAS LUN", "guest beside the map", "wrong controller", "mount on a dead path")


@pytest.fixture(scope="module")
def tally():
    counts = Counter()
    yield counts
    sys.stdout.write(f"\n{summary(counts)}\n")


@pytest.mark.parametrize("seed", SEEDS)
def test_no_yes_is_wrong(seed, tally):
    scenario = draw(seed)
    assert not list(violations(scenario, tally)), scenario


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in ORDINARY_EXAMPLES else pytest.mark.nightly) for name in EXAMPLES])
def test_no_yes_is_wrong_in_a_rare_situation(name):
    assert not list(violations(EXAMPLES[name], Counter()))


def test_a_portal_that_two_fabrics_reach_needs_a_confirmation():
    outcomes = play(Scenario("group-address", labelled=["fabric"]))
    assert {outcome.answer for outcome in outcomes if [part.kind for part in outcome.question] == ["fabric"]} == {"unknown"}


def test_the_oracle_notices_a_check_that_ignores_partners(monkeypatch):
    monkeypatch.setattr(path_doubts, "endangered_ports", lambda *_: {})
    first = next(violations(Scenario("3par", labelled=()), Counter()))
    assert first.startswith("wrong yes with readable facts for (controller node0, controller node1)")


def test_the_oracle_notices_an_unreadable_fact_that_is_not_listed(monkeypatch):
    monkeypatch.setattr("agent.cluster.san.checks.not_checked._unverified_labels", lambda *_: ())
    assert any(text.startswith("unreadable fact gives a yes") for text in violations(EXAMPLES["wrong controller"], Counter()))


def test_the_oracle_imports_nothing_from_the_product(pytestconfig):
    program = "import sys, tests.agent.cluster.san.setups.oracle, agent.demo.setups.catalogue; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], cwd=pytestconfig.rootpath, text=True).split()
    assert {"apply", "gossip", "store"}.isdisjoint(modules)
    assert all(name.startswith("agent.demo") for name in modules if name.startswith("agent."))

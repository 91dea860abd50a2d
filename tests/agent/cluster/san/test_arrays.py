"""The identity of arrays, and the answers of `ok-to-stop` that depend on it."""

import json
from pathlib import Path

import pytest

from agent.cluster.san.labels import independence_id, read_confirmations, read_labels
from agent.cluster.san.parts import PartKind
from agent.cluster.san.paths import PathState
from store.errors import UsageError
from tests.agent.cluster.san.questions import C0, C1, ask, assert_unknown
from tests.agent.cluster.san.scenarios import FOUR_PATHS, scenario

SECOND = ("a2", "b2", "a3", "b3")
EIGHT_PATHS = [*FOUR_PATHS, ("h1", "a2"), ("h2", "b2"), ("h1", "a3"), ("h2", "b3")]
ONTAP = {"vendor": "NETAPP", "product": "LUN C-Mode"}


def four_controllers():
    return scenario(luns=2, cabling=EIGHT_PATHS, transport="iscsi").describe(vendor="ACME", product="Disk")


def two_sets_of_ports():
    return four_controllers().remove(lun="lun00", target=SECOND).remove(lun="lun01", target=C0 + C1)


def as_two_me5(site):
    for number, ports in enumerate((C0 + C1, SECOND)):
        site.describe(*ports, vendor="DellEMC", product="ME5", node_name=f"iqn.1988-11.com.dell:01.array.bc305b5e01a{number}")
    return site


def names(site, kind):
    return [part.name for part in site.san().parts if part.kind is kind]


def test_an_array_is_shown_as_its_model_until_it_has_a_name_and_keeps_its_id():
    site = four_controllers()
    before = site.san().resolve("ACME Disk")
    assert site.label("b3", array="main").san().resolve("main").id == before.id == site.san().resolve("array@a1").id


def test_two_arrays_may_have_controllers_of_one_name():
    site = as_two_me5(two_sets_of_ports()).label("a2", controller="C0").label("b2", controller="C0", array="second")
    san = site.san()
    assert names(site, PartKind.CONTROLLER) == ["C0@10.0.1.100:3260", "C0@second", "C1", "C3"]
    assert san.resolve("C0@b3") == san.resolve("C0@second") and san.resolve("C3@second").name == "C3"
    assert len(san.resolve("controller:C0").array_ports) == 4 and len(san.resolve_all("C0")) == 2
    assert ask(site, "C0@second", "C1").answer == "yes"
    with pytest.raises(UsageError, match="matches 2 parts"):
        san.resolve("C0")


def test_separate_sets_of_ports_may_be_one_array():
    site = two_sets_of_ports()
    assert_unknown(ask(site, "C0"), "--array NAME")
    assert_unknown(ask(site, "C0", level=6), "`pathmesh cluster level --raise 7`")
    assert_unknown(ask(site.label("a0", array="site-1").label("a2", array="Site 1"), "C0"), "belong to one array")
    assert ask(site.label("a2", array="site-2"), "C0").answer == "yes"


def test_a_wwid_prefix_joins_ports_only_in_a_family_that_has_one():
    site = two_sets_of_ports()
    for path in site.paths:
        path.lun = f"36005076810800567c8000000000000{path.lun[-2:]}"
    assert len(names(site, PartKind.ARRAY)) == 2
    assert names(site.describe(vendor="IBM", product="2145"), PartKind.ARRAY) == ["IBM 2145"]


def test_one_port_group_under_two_names_needs_a_confirmation():
    site = scenario().describe(*C0, port_groups=[0]).describe(*C1, port_groups=[1])
    assert ask(site, "C0").answer == "yes"
    assert_unknown(ask(site.label("b0", controller="left"), "C0"), "pathmesh san confirm labels")
    site.confirmed += [contradiction.id for contradiction in site.san().contradictions]
    assert ask(site, "C0").answer == "yes"
    assert_unknown(ask(site.label("b0", controller="C1"), "C0"), "are in ALUA port group 0")


@pytest.mark.parametrize("groups", [(1, 1, 1, 1), (1, 2, 3, 4)])
def test_one_group_for_all_ports_or_for_each_port_contradicts_and_confirms_nothing(groups):
    site = scenario()
    for port, group in zip(C0 + C1, groups, strict=True):
        site.describe(port, port_groups=[group])
    verdict = ask(site, "C0")
    assert verdict.answer == "yes" and "controller-labels" in dict(verdict.not_checked)


def test_labels_do_not_make_two_arrays_of_one_target():
    site = four_controllers().describe(node_name="iqn.2026-01.example:one")
    for port in (*C0, *C1, *SECOND):
        site.label(port, array="second" if port in SECOND else "first")
    assert_unknown(ask(site, "first"), "name different arrays")


def test_two_controllers_of_one_array_must_be_stated_to_be_independent():
    site = four_controllers()
    assert_unknown(ask(site, "C0", "C2"), "pathmesh san confirm independent controller:C0 controller:C2")
    assert_unknown(ask(site, "C0", maintenance=["C2"]), "C2 is in maintenance, and may share its disks")
    assert_unknown(ask(site.set(PathState.FAILED, target=("a2", "b2")), "C0"), "C2 is down")
    site.confirmed.append(independence_id(*(site.san().resolve(name).members for name in ("C2", "C0"))))
    assert [ask(site, name).answer for name in ("C0", "C3")] == ["yes", "unknown"]


def test_a_dead_port_without_a_controller_may_be_the_partner():
    site = four_controllers().set(PathState.FAILED, target=C1).label("a1", controller="").label("b1", controller="")
    assert_unknown(ask(site, "C0"), "may belong to the partner")


def test_a_stretched_pair_keeps_its_yes():
    site = as_two_me5(four_controllers())
    assert [ask(site, *parts).answer for parts in (["C0", "C1"], ["C0", "C2"], ["array@a0"])] == ["yes"] * 3
    assert ask(site.set(PathState.FAILED, target=C0), "C1").answer == "yes"


@pytest.mark.parametrize("model", [ONTAP, {}], ids=["virtual", "unreadable"])
def test_virtual_array_ports_may_share_a_physical_port(model):
    site = scenario().describe(**model)
    assert ask(site, "a0").answer == "yes"
    assert_unknown(ask(site.remove(node="n1", target=C1), "a0"), "may be virtual ports on one physical port")
    site.confirmed.append(independence_id([site.target_id("a0")], [site.target_id("b0")]))
    assert ask(site, "a0").answer == "yes"


def test_a_port_of_a_controller_in_maintenance_may_be_on_its_partner():
    assert_unknown(ask(scenario().describe(**ONTAP), "a0", maintenance=["C0"]), "may have moved")
    assert ask(scenario().describe(vendor="ACME"), "a0", maintenance=["C0"]).answer == "yes"


def test_stored_labels_and_confirmations_keep_their_meaning():
    stored = json.loads((Path(__file__).parents[3] / "data/golden/ports-1/arrays.json").read_text())
    site = four_controllers().describe(*C0, *C1, port_groups=[0]).describe(*SECOND[:2], port_groups=[1])
    assert ask(site, "C0").answer == "unknown"
    site.labels |= read_labels(stored)
    site.confirmed += read_confirmations(stored)
    assert ask(site, "C0", "C2").answer == "yes" and names(site, PartKind.ARRAY) == ["main"]

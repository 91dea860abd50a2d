"""The controllers of array ports: labels, the rules for array families, and proposals."""

import pytest

from agent.cluster.san.arrays import controllers
from agent.cluster.san.arrays.controllers import Controller
from agent.cluster.san.arrays.families import port_profiles
from agent.cluster.san.arrays.identity import group_into_arrays
from agent.cluster.san.labels import PortLabel
from apply.cells.ports import AMBIGUOUS, ArrayPort, PortFacts

POWERSTORE = "iqn.2015-10.com.dell:dellemc-powerstore-fnm00000000001"
PORTAL = "iscsi:10.0.0.1:3260"


def assign(facts, labels, arrays=()):
    """Return the controllers and proposals. The ports in each of the `arrays` share a LUN."""
    return controllers.assign(group_into_arrays({frozenset(ports): ports[:1] for ports in arrays}, port_profiles(facts), labels), labels)


def pure(ending: str, system: str = "000bb02") -> ArrayPort:
    return ArrayPort(f"fc:524a937{system}{ending}", "PURE", "FlashArray", f"524a937{system}{ending}")


def names(*ports: ArrayPort, labels: dict[str, str] | None = None) -> list[str | None]:
    """Return the controller of each port, which a node of its own reports."""
    stored = {port: PortLabel(controller=name) for port, name in (labels or {}).items()}
    controllers = assign([PortFacts((), [port]) for port in ports], stored).controllers
    return [controllers[port.id].name if port.id in controllers else None for port in ports]


@pytest.mark.parametrize(
    ("port", "name"),
    [
        (pure("01"), "CT0"),
        (pure("12"), "CT1"),
        (ArrayPort("fc:21230002ac00aaaa", "3PARdata", "VV"), "node1"),
        (ArrayPort(PORTAL, "3PARdata", "VV", "iqn.2000-05.com.3pardata:20810002ac00aaaa"), "node0"),
        (ArrayPort("fc:500507680140abcd", "IBM", "2145", "500507680100abcd"), "node-abcd"),
        (ArrayPort(PORTAL, "IBM", "2145", "iqn.1986-03.com.ibm:2145.cluster10.1.2.3.node2"), "node2"),
        (ArrayPort(PORTAL, "DellEMC", "PowerStore", f"{POWERSTORE}-b-10de15a5"), "node-b"),
    ],
)
def test_a_rule_needs_the_vendor_and_the_product(port: ArrayPort, name: str) -> None:
    assert assign([PortFacts((), [port])], {}).controllers == {port.id: Controller(name, "rule")}
    assert names(ArrayPort(port.id, "LIO-ORG", port.product, port.node_name)) == [None]
    assert names(ArrayPort(port.id, port.vendor, "other", port.node_name)) == [None]


@pytest.mark.parametrize(
    "port",
    [
        pure("20"),
        ArrayPort("fc:5000000000000011", "PURE", "FlashArray"),
        ArrayPort(PORTAL, "PURE", "FlashArray", "iqn.2010-06.com.purestorage:flasharray.1", [1]),
        ArrayPort("fc:2ff70002ac00aaaa", "3PARdata", "VV"),
        ArrayPort("fc:500507680140abcd", "IBM", "2145", "5005076801001234"),
        ArrayPort("fc:58ccf09800000001", "DellEMC", "PowerStore"),
        ArrayPort("fc:207000c0ff000001", "DellEMC", "ME5"),
        ArrayPort("fc:200100a098000001", "NETAPP", "LUN C-Mode", port_groups=[1000]),
    ],
)
def test_any_other_name_leaves_the_controller_unknown(port: ArrayPort) -> None:
    assert names(port) == [None]


def test_nodes_that_disagree_leave_the_controller_unknown() -> None:
    a, b, several, lost = (
        ArrayPort(PORTAL, "DellEMC", "PowerStore", name) for name in (f"{POWERSTORE}-a-1", f"{POWERSTORE}-b-1", AMBIGUOUS, "")
    )
    assert names(a, b) == names(a, several) == [None, None]
    assert names(a, lost) == ["node-a", "node-a"]


def test_the_controllers_of_two_arrays_have_different_names() -> None:
    assert names(pure("00"), pure("01"), pure("00", "000cc03")) == ["000bb02-CT0", "000bb02-CT0", "000cc03-CT0"]


def test_a_label_never_splits_a_controller() -> None:
    ports = [pure(ending) for ending in ("00", "01", "02", "10")]
    assert names(*ports, labels={ports[0].id: "left"}) == ["left", "left", "left", "CT1"]
    assert names(*ports, labels={ports[0].id: "left", ports[1].id: "right"}) == ["left", "right", None, "CT1"]
    assert names(*ports, labels={ports[0].id: "CT1"}) == ["CT1", "CT0", "CT0", "CT1"]


def test_a_label_needs_no_facts() -> None:
    labels = {PORTAL: PortLabel(controller="C0"), "fc:5000000000000011": PortLabel(name="only-a-name")}
    assert assign([PortFacts()], labels).controllers == {PORTAL: Controller("C0", "label")}


def test_port_groups_are_proposed_for_each_array_and_never_used() -> None:
    groups = [[1], [1], [2], [1, 2], [1], [2], [1], [1]]
    ports = [ArrayPort(f"iscsi:10.0.0.{n}:3260", "LIO-ORG", "disk", port_groups=group) for n, group in enumerate(groups)]
    ids = [port.id for port in ports]
    unnamed = assign([PortFacts((), ports)], {}, [ids[:4], ids[4:6]]).proposals
    assert {proposal.controller: proposal.ports for proposal in unnamed} == {"group-1": (*ids[:2], ids[4]), "group-2": (ids[2], ids[5])}

    named = {ids[number]: PortLabel(array=f"array{number}") for number in (0, 4, 6)}
    result = assign([PortFacts((), ports)], named, [ids[:4], ids[4:6], ids[6:]])
    assert result.controllers == {}
    proposed = {proposal.controller: list(proposal.ports) for proposal in result.proposals}
    assert proposed == {"group-1": ids[:2], "group-2": [ids[2]], "group-1-2": [ids[4]], "group-2-2": [ids[5]]}
    assert result.proposals[0].json()["command"] == f"pathmesh san label {ids[0]} {ids[1]} --controller group-1"

    partly = assign([PortFacts((), ports)], {ids[0]: PortLabel(controller="A"), ids[2]: PortLabel(controller="B")}, [ids[:4]])
    assert [(proposal.controller, proposal.ports) for proposal in partly.proposals] == [("A", (ids[1],))]


def test_an_unchecked_naming_scheme_is_only_proposed() -> None:
    ports = [ArrayPort(f"fc:{start}7000c0ff000001", "DellEMC", "ME5") for start in ("20", "21", "24")]
    result = assign([PortFacts((), ports)], {}, [[port.id for port in ports]])
    assert result.controllers == {} and [(p.controller, len(p.ports)) for p in result.proposals] == [("A", 2), ("B", 1)]

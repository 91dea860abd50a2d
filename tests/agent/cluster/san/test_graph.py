"""Port IDs, the parts that follow from the links, and finding a part by name."""

from collections import defaultdict

import pytest

from agent.cluster.san.graph import San
from agent.cluster.san.listing import san_json
from agent.cluster.san.parts import PartKind
from agent.cluster.san.paths import PathState
from agent.cluster.san.ports import names_port, normalize_port, path_ends
from store.errors import UsageError
from tests.agent.cluster.san.scenarios import TWO_PATHS, Path, Scenario, scenario

WWPN = "fc:50014380242b0101"


def names(san: San, kind: PartKind) -> list[str]:
    return [part.name for part in san.parts if part.kind is kind]


@pytest.mark.parametrize(
    ("identity", "ends"),
    [
        ("fc:0x10000000c9000001>0x50014380242B0101#2", ("fc:10000000c9000001", WWPN)),
        ("fc:0x10000000c9000001>0x0000000000000000", ("fc:10000000c9000001", "")),
        ("iscsi:10.0.1.5>10.0.1.9:3260,1,iqn.2001-05.com.example:a", ("iscsi:10.0.1.5", "iscsi:10.0.1.9:3260")),
        ("iscsi:fd00:0::5>[fd00:0::9]:3260,1,iqn.2001-05.com.example:a", ("iscsi:fd00::5", "iscsi:[fd00::9]:3260")),
        ("iscsi:*>10.0.1.9:3260,*,iqn.2001-05.com.example:a", ("", "iscsi:10.0.1.9:3260")),
        ("iscsi:->iqn.2001-05.com.example:a", ("", "")),
        ("sas:0000:03:00.0>0x500a098000000001", ("sas:0000:03:00.0", "sas:500a098000000001")),
        ("nvme:tcp:->10.0.1.9:4420", ("", "nvme:10.0.1.9:4420")),
        ("nvme:rdma:fd00::5>fd00::9:4420", ("nvme:fd00::5", "nvme:[fd00::9]:4420")),
        ("nvme:fc:nn-0x20000000c9000001:pn-0x10000000c9000001>nn-0x50014380242b0100:pn-0x50014380242b0101", ("fc:10000000c9000001", WWPN)),
        ("other:pci0000:00/virtio2", ("", "")),
        ("phantom", ("", "")),
        ("ib:a>b", ("", "")),
    ],
)
def test_the_ends_of_a_path(identity: str, ends: tuple[str, str]) -> None:
    assert path_ends(identity) == ends


@pytest.mark.parametrize(
    "text", ["50014380242b0101", "0x50014380242B0101", "50:01:43:80:24:2B:01:01", "50-01-43-80-24-2b-01-01", " naa.50014380242b0101", WWPN]
)
def test_spellings_of_a_wwpn(text: str) -> None:
    assert normalize_port(text) == WWPN and names_port(text, WWPN) and not names_port(text, "fc:50014380242b0102")


def test_spellings_of_addresses() -> None:
    assert normalize_port("10.0.1.9:3260,1") == "iscsi:10.0.1.9:3260" and normalize_port("ctrl-A") == normalize_port("fc:12") == ""
    assert names_port("10.0.1.9", "iscsi:10.0.1.9:3260") and names_port("FD00:0::9", "nvme:[fd00::9]:4420")
    assert not any(names_port(text, "iscsi:10.0.1.9:3260") for text in ("10.0.1.9:3261", "10.0.1", "nvme:10.0.1.9", ""))


def test_fabrics_are_the_ports_that_links_join_and_a_lone_link_is_none() -> None:
    assert names(scenario(fabrics=False).san(), PartKind.FABRIC) == ["fabric@a0", "fabric@b0"]
    assert names(scenario(1, cabling=TWO_PATHS, fabrics=False).san(), PartKind.FABRIC) == []


def test_equal_fabric_names_prove_one_fabric_and_different_ones_nothing() -> None:
    same = scenario(fabrics=False).report("n1", "h1", fabric_name="f1").report("n2", "h2", fabric_name="f1")
    assert names(same.san(), PartKind.FABRIC) == ["fabric@a0"]
    different = scenario(fabrics=False).report("n1", "h1", fabric_name="f1").report("n2", "h1", fabric_name="f2")
    assert len(names(different.san(), PartKind.FABRIC)) == 2


def test_one_label_names_a_whole_fabric_and_a_link_between_two_fabrics_is_in_both() -> None:
    world = scenario(fabrics=False).label("a0", fabric="A").label("b0", fabric="B")
    assert len(world.san().resolve("A").links) == 6
    world.paths.append(Path("n1", "lun00", "h1", "b0"))
    san = world.san()
    crossing = san.resolve("n1/h1").links & san.resolve("b0").links
    assert crossing and crossing <= san.resolve("A").links & san.resolve("B").links


def test_an_array_is_the_ports_that_share_luns_even_across_nodes() -> None:
    world = scenario(2).remove(node="n1", host="h2").remove(node="n2", host="h1")
    assert names(world.san(), PartKind.ARRAY) == ["array@a0"]
    world.paths.append(Path("n1", "other", "h1", "a7"))
    assert len(names(world.san(), PartKind.ARRAY)) == 2


def test_a_part_is_found_by_id_name_or_port() -> None:
    world = scenario(fabrics=False).report("n1", "h1", adapter="0000:03:00").report("n1", "h2", adapter="0000:03:00")
    san = world.san()
    assert san.resolve("a0") is san.resolve(world.target_id("a0")) is san.resolve("50:01:43:80:00:00:61:30")
    assert san.resolve("n2/h1") is san.resolve("0x10000000c9000201")
    assert san.resolve("fabric@n3/h2") is san.resolve("fabric@b0") is san.resolve("fabric@b1")
    assert san.resolve("controller:C0") is san.resolve("C0") and len(san.resolve("n1/0000:03:00").links) == 4


@pytest.mark.parametrize(
    ("text", "error"), [("h1", "matches 3 parts"), ("C9", "is named 'C9'"), ("", "is named ''"), ("host:n1", "is named")]
)
def test_an_unknown_or_ambiguous_name_is_an_error(text: str, error: str) -> None:
    with pytest.raises(UsageError, match=error):
        scenario().san().resolve(text)


def test_the_listing_counts_and_never_shows_a_silent_nodes_port_as_up() -> None:
    document = san_json(scenario().set(PathState.LOST, target="a0").silence("n3").san(), [])
    parts = {(part["node"], part["name"]): part for part in document["parts"]}
    assert [parts[None, name]["state"] for name in ("a0", "a1", "C0", "B")] == ["down", "up", "degraded", "up"]
    assert parts["n3", "h2"]["state"] == "unknown"
    assert [parts[None, "C0"][key] for key in ("paths", "paths_down", "luns", "nodes", "controller_source")] == [120, 40, 20, 3, "label"]
    ids = {part["id"] for part in document["parts"]}
    assert len(document["links"]) == 12 and all({link["host_port"], link["array_port"]} <= ids for link in document["links"])


def listed_states(world: Scenario) -> dict[str, set[str]]:
    states = defaultdict(set)
    for part in san_json(world.san(), [])["parts"]:
        states[part["state"]].add(part["name"])
    return states


@pytest.mark.parametrize("state", [PathState.FAILED, PathState.LOST])
def test_a_dead_lun_degrades_no_part_but_any_other_down_path_does(state: PathState) -> None:
    world = scenario().node("n3", maintenance=True)
    dead, other = sorted({path.lun for path in world.paths})[:2]
    assert listed_states(world.set(state, lun=dead)).keys() == {"up"}
    assert {(link["paths_down"], link["dead_lun_paths"]) for link in san_json(world.san(), [])["links"]} == {(1, 1)}

    states = listed_states(world.set(state, target="a0"))
    assert states["down"] == {"a0"} and {"a1", "b0", "b1", "h2", "B", "C1"} <= states["up"]
    assert {link["dead_lun_paths"] for link in san_json(world.san(), [])["links"] if link["state"] == "down"} == {0}
    assert {"b1", "B", "C1"} <= listed_states(world.set(state, lun=other, target="b1", node="n1"))["degraded"]
    assert listed_states(world.set(state)).keys() == {"down"}, "without a working link, the LUNs are not to blame"


def test_case_is_ignored_only_in_names_and_only_if_one_part_matches() -> None:
    san = scenario(fabrics=False).label("a0", fabric="Red").label("b0", fabric="RED").san()
    assert san.resolve("c0") is san.resolve("C0") and san.resolve("N2/H1") is san.resolve("n2/h1")
    assert san.resolve("RED").id == "fabric:RED" and san.find_all("controller:c0") == []
    with pytest.raises(UsageError, match="matches 2 parts"):
        san.resolve("red")

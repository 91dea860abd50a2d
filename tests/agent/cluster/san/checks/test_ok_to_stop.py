"""The answers of `ok-to-stop` on the pure model: the scenarios, each kind of missing knowledge, and the properties on generated SANs."""

from copy import deepcopy
from math import inf
from typing import Any

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from agent.cluster.san.caveats import caveat
from agent.cluster.san.checks.ok_to_stop import StopVerdict
from agent.cluster.san.checks.question import NodeAges
from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.graph import San
from agent.cluster.san.labels import PortLabel
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import DOWN_STATES, Group, InUse, LunAccess, PathState, Pattern, SanNode, SanPath
from agent.cluster.san.patterns import subsystem_patterns
from apply.cells.connections import ConnectionFacts, ReachedPort
from apply.cells.ports import ArrayPort, PortFacts
from store.errors import UsageError
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import Freshness
from store.replica.feature_level import SAN_LEVEL
from tests.agent.cluster.san.questions import C0, C1, ask, assert_unknown, one_node, working
from tests.agent.cluster.san.scenarios import FOUR_PATHS, TWO_PATHS, Path, Scenario, scenario

DOWN = pytest.mark.parametrize("down", [PathState.FAILED, PathState.LOST])


def answers(site: Scenario, *parts: str) -> list[str]:
    return [ask(site, part).answer for part in parts]


def losers(verdict: StopVerdict) -> dict[str, int]:
    return {node: sum(len(group.luns) for group in groups) for node, groups in verdict.lost.items()}


def link(site: Scenario, node: str, host: str, target: str) -> Link:
    return Link(node, site.host_id(node, host), site.target_id(target))


def test_any_one_part_of_a_healthy_san_can_be_stopped_but_not_both_of_a_pair() -> None:
    site = scenario().report("n1", "h1").report("n1", "h2")
    assert answers(site, "a0", "n1/h1", "C0", "C1", "A", "B") == ["yes"] * 6
    assert ask(site, "C0").warnings == ()
    assert losers(ask(site, "C0", "C1")) == {"n1": 20, "n2": 20, "n3": 20}
    assert ask(site, "C0", "A").answer == "yes"


@DOWN
@pytest.mark.parametrize(
    ("faults", "safe", "fatal", "lost"),
    [
        ([{"node": "n2", "host": "h1"}], ["A", "C0", "C1"], "B", {"n2": 20}),
        ([{"target": "a0"}], ["C0", "C1", "A", "B"], None, {}),
        ([{"target": C0}], ["C0", "A", "a1"], "C1", {"n1": 20, "n2": 20, "n3": 20}),
        ([{"host": "h1"}], ["A", "C0"], "B", {"n1": 20, "n2": 20, "n3": 20}),
        ([{"node": "n1", "host": "h1"}, {"target": "b1"}], ["C1", "A"], "b0", {"n1": 20}),
        ([{"node": "n3", "target": "b0"}], ["C1", "A", "B"], None, {}),
        ([{"node": "n2", "target": C0}], ["C0"], "C1", {"n2": 20}),
    ],
    ids=["host-port", "array-port", "controller", "switch", "two-faults", "zone", "not-back-on-one-node"],
)
def test_after_a_fault(down: PathState, faults: Any, safe: list[str], fatal: str | None, lost: dict[str, int]) -> None:
    site = scenario().describe(vendor="ACME")
    for names in faults:
        site.set(down, **names)
    assert answers(site, *safe) == ["yes"] * len(safe)
    if fatal is not None:
        assert (ask(site, fatal).answer, losers(ask(site, fatal))) == ("no", lost)


@DOWN
@pytest.mark.parametrize(("in_use", "answer"), [(InUse.YES, "unknown"), (InUse.UNKNOWN, "unknown"), (InUse.NO, "yes")])
def test_a_lun_without_a_path_prevents_a_yes_unless_it_is_unused(down: PathState, in_use: InUse, answer: str) -> None:
    site = scenario().set(down, lun="lun07")
    site.in_use = in_use
    verdict = ask(site, "C0")
    assert verdict.answer == answer and "LUN lun07 on n1, n2, n3" in (*verdict.reasons, *verdict.warnings)[0]


@DOWN
def test_two_paths_per_node(down: PathState) -> None:
    site = scenario(cabling=TWO_PATHS)
    assert ask(site, "C0").warnings == ("20 LUNs on n1, n2, n3 would keep only 1 path, which is below min-paths",)
    assert answers(site.set(down, target="a0"), "C0", "b1", "C1", "B") == ["yes", "no", "no", "no"]


def test_a_node_that_is_zoned_to_one_controller() -> None:
    site = scenario().remove(node="n3", target=C1)
    assert losers(ask(site, "C0")) == {"n3": 20} and ask(site, "C0").reasons == ("20 LUNs on n3 would lose the last path",)
    assert ask(site, "C1").answer == "yes"


@pytest.mark.parametrize("freshness", sorted(set(Freshness) - {Freshness.FRESH}))
def test_a_node_without_a_current_report_is_left_out_only_in_maintenance(freshness: Freshness) -> None:
    site = scenario().node("n3", freshness=freshness)
    assert_unknown(ask(site, "A"), "n3 is unreachable")
    assert_unknown(ask(site, "A", without_guests=["n3"]), "n3 is unreachable")
    assert_unknown(ask(site.node("n3", maintenance=True), "A"), "may still run guests")
    assert ask(site, "A", ignored_nodes=["n3"]).answer == "yes"
    assert_unknown(ask(site, "A", without_guests=["n3"]), "may still need its paths")
    unused = {"n3": {lun for group in site.san().nodes["n3"].groups for lun in group.luns}}
    verdict = ask(site, "A", without_guests=["n3"], unused_luns=unused)
    assert (verdict.answer, verdict.left_out) == ("yes", ("n3",)) and "n3 is left out" in verdict.warnings[0]


@pytest.mark.parametrize(
    ("in_use", "states", "answer"),
    [
        (InUse.YES, {"a0": PathState.WORKING, "a1": PathState.WORKING}, "unknown"),
        (InUse.UNKNOWN, {"a0": PathState.WORKING, "a1": PathState.WORKING}, "unknown"),
        (InUse.YES, {"a0": PathState.FAILED, "a1": PathState.WORKING}, "unknown"),
        (InUse.YES, {"a1": PathState.FAILED}, "unknown"),
        (InUse.YES, {"a1": PathState.WORKING}, "yes"),
        (InUse.NO, {"a0": PathState.WORKING, "a1": PathState.WORKING}, "yes"),
        (InUse.NO, {"a0": PathState.WORKING, "a1": PathState.FAILED}, "unknown"),
        (InUse.NO, {"a0": PathState.FAILED, "a1": PathState.FAILED}, "yes"),
    ],
)
def test_a_silent_node_in_maintenance_is_left_out_only_if_it_did_not_need_the_part(
    in_use: InUse, states: dict[str, PathState], answer: str
) -> None:
    ports = {"a0": "fc:524a937000bb0200", "a1": "fc:524a937000bb0210"}
    facts = PortFacts((), [ArrayPort(port, "PURE", "FlashArray") for port in ports.values()])
    sound = SanNode("n1", (Group(working(("fc:1", ports["a0"]), ("fc:2", ports["a1"])), frozenset({"lun"})),), ports=facts)
    pattern = Pattern(tuple(SanPath(f"fc:3{port}", ports[port], state) for port, state in states.items()), in_use=in_use)
    silent = SanNode("n2", (Group(pattern, frozenset({"lun"})),), freshness=Freshness.OFFLINE, maintenance=True, ports=facts)
    san = San([sound, silent])
    assert ask(san, "CT0", without_guests=["n2"]).answer == answer
    assert ask(san, "CT0", without_guests=["n2"], ignored_nodes=["n2"]).answer == "yes"
    assert ask(san, "CT0", without_guests=["n2"], ignored_luns=frozenset({"lun"})).answer == "yes"


def test_a_reachable_node_in_maintenance_counts() -> None:
    assert losers(ask(scenario().remove(node="n3", target=C1).node("n3", maintenance=True), "C0", ignored_nodes=["n3"])) == {"n3": 20}


def test_a_proven_loss_outweighs_a_doubt() -> None:
    verdict = ask(scenario().remove(node="n1", target=C1).silence("n3"), "C0")
    assert verdict.answer == "no" and len(verdict.reasons) == 2


def test_incomplete_reports() -> None:
    assert_unknown(ask(scenario().node("n2", gaps=(ReportGap.OMITTED_MAPS,)), "C0"), "n2 has more maps")
    assert_unknown(ask(scenario(), "C0", doubts={"n2": [caveat("test", "is busy", "Wait")]}), "n2 is busy")
    assert_unknown(ask(scenario(), "C0", general_doubts=[caveat("test", "labels conflict", "Resolve")]), "labels conflict")
    assert_unknown(ask(scenario(), "C0", ages={"n2": None}, settle=0), "n2 does not report")
    assert_unknown(ask(one_node(working(("fc:1", "fc:2"), ("fc:3", "fc:4"), known=False)), "fc:2"), "are unknown")


def test_a_partly_labelled_controller() -> None:
    site = scenario(transport="iscsi", controllers=False).describe(vendor="ACME").label("a0", controller="C0")
    assert ask(site, "a0").answer == "yes"
    assert_unknown(ask(site, "C0"), "the controller of array port b0 is unknown")
    assert ask(site.label_all(), "C0").answer == "yes"


def test_a_step_that_needs_a_higher_feature_level_comes_with_the_command_to_raise_it() -> None:
    site = scenario(1, 1, fabrics=False)
    assert_unknown(ask(site, "fabric@a0", level=SAN_LEVEL - 1), f"pathmesh cluster level --raise {SAN_LEVEL}")
    assert {cause.code for cause in ask(site, "fabric@a0", level=SAN_LEVEL).causes} == {"fabric-unknown"}


def test_a_mistyped_label_is_no_second_controller_or_fabric() -> None:
    site = scenario().remove(target=C1).label("b0", controller="c-0", fabric="a")
    assert_unknown(ask(site, "C0"), "may be another name")
    assert ask(site, "A").answer == "unknown"


def test_a_label_and_a_rule_may_name_the_same_controller() -> None:
    by_rule, portal, other = "fc:524a937000bb0200", "iscsi:10.0.0.9:3260", "fc:5001438000000001"
    ports = [ArrayPort(by_rule, "PURE", "FlashArray"), ArrayPort(portal, "PURE", "FlashArray"), ArrayPort(other, "HP", "HSV")]
    mixed = one_node(working(("fc:1", by_rule), ("iscsi:10.0.0.1", portal)), labels={portal: PortLabel(controller="left")}, ports=ports)
    assert [ask(mixed, name).answer for name in ("left", "CT0")] == ["unknown", "unknown"]

    partner = ArrayPort("fc:524a937000bb0210", "PURE", "FlashArray")
    two_vendors = one_node(working(("fc:1", by_rule), ("fc:2", partner.id)), working(("fc:1", other)), ports=[*ports, partner])
    assert ask(two_vendors, "CT0").answer == "yes"


def test_fabrics_without_labels() -> None:
    site = scenario(fabrics=False)
    assert_unknown(ask(site, "fabric@a0"), "--fabric NAME")
    for node in NODES:
        site.report(node, "h1", fabric_name="f1").report(node, "h2", fabric_name="f2")
    verdict = ask(site, "fabric@a0")
    assert verdict.answer == "yes" and "virtual fabrics of one switch" in verdict.warnings[0]
    assert_unknown(ask(scenario(cabling=[*TWO_PATHS, ("h3", "c0")], fabrics=False), "fabric@a0"), "may be zones of one switch")
    lone_link = scenario(cabling=TWO_PATHS, fabrics=False).remove(node=("n2", "n3"))
    assert_unknown(ask(lone_link.label("a0", fabric="A"), "A"), "the fabric of port b1 is unknown")


@pytest.mark.parametrize("labelled", [False, True])
def test_two_fabrics_on_one_network_interface_are_not_independent(labelled: bool) -> None:
    def with_nics(second: str) -> StopVerdict:
        site = scenario(transport="iscsi", fabrics=labelled).report("n1", "h1", nics=["eno1"]).report("n1", "h2", nics=[second])
        return ask(site, "fabric@a0")

    assert with_nics("eno2").answer == ("yes" if labelled else "unknown")
    assert_unknown(with_nics("eno1"), "host port h2 shares a network interface with")


def test_labels_do_not_split_a_fabric_that_the_hosts_report_as_one() -> None:
    def with_names(second: str) -> StopVerdict:
        return ask(scenario().report("n1", "h1", fabric_name="f1").report("n1", "h2", fabric_name=second), "A")

    assert with_names("f2").answer == "yes"
    assert_unknown(with_names("f1"), "host port h2 reports the same fabric name as the ports of fabric A")


def test_a_path_from_an_unknown_host_port_is_not_in_another_inferred_fabric() -> None:
    site = scenario(transport="iscsi", fabrics=False).remove(node="n1", host="h2")
    site.paths += [Path("n1", f"lun{number:02}", "", "b0") for number in range(20)]
    assert_unknown(ask(site, "fabric@a0"), "may be zones of one switch")


def test_a_port_whose_luns_disagree_about_the_vendor_is_not_another_vendors() -> None:
    own, partner, other = "fc:524a937000bb0200", "fc:524a937000bb0210", "fc:524a937000bb0201"
    ports = [ArrayPort(own, "PURE", "FlashArray"), ArrayPort(partner, "PURE", "FlashArray"), ArrayPort(other, "*", "*")]
    san = one_node(working(("fc:1", own), ("fc:2", partner)), working(("fc:1", other)), ports=ports)
    assert_unknown(ask(san, "CT0"), "524a937000bb0201 belong to one array")


@pytest.mark.parametrize(
    ("own_vendor", "other_vendor", "shares_a_lun", "answer"),
    [
        pytest.param("ACME", "HP", False, "yes", id="another vendor"),
        pytest.param("ACME", "HP", True, "unknown", id="one array with two vendor names"),
        pytest.param("ACME", "Acme", False, "unknown", id="the same vendor"),
        pytest.param("ACME", "", False, "unknown", id="the port's vendor is unknown"),
        pytest.param("", "HP", False, "unknown", id="the controller's vendor is unknown"),
    ],
)
def test_a_port_without_a_controller_is_independent_only_in_another_vendors_array(
    own_vendor: str, other_vendor: str, shares_a_lun: bool, answer: str
) -> None:
    own, partner, other = "fc:a0", "fc:a1", "fc:b0"
    ports = [ArrayPort(own, own_vendor, "Disk"), ArrayPort(partner, own_vendor, "Disk"), ArrayPort(other, other_vendor, "Disk")]
    labels = {own: PortLabel(controller="left"), partner: PortLabel(controller="right")}
    luns = [working(("fc:1", own), ("fc:2", partner)), working(("fc:1", other))]
    if shares_a_lun:
        luns.append(working(("fc:1", other), ("fc:2", partner)))
    assert ask(one_node(*luns, labels=labels, ports=ports), "left").answer == answer


def test_a_lun_that_has_only_standby_paths_already_prevents_a_yes() -> None:
    site = scenario().set(PathState.FAILED, target=C0).set(PathState.STANDBY, target=C1)
    assert_unknown(ask(site, "C0"), "only standby paths lead to 20 LUNs")


def test_a_path_in_an_alua_transition_is_unknown_and_does_not_make_up_for_standby_paths() -> None:
    site = scenario().set(PathState.NO_ACCESS, target=C0)
    assert answers(site, "C0", "C1") == ["yes", "unknown"]
    assert_unknown(ask(site.set(PathState.STANDBY, target=C1), "C0"), "only standby paths")


def test_adapters() -> None:
    def with_adapters(second: str) -> StopVerdict:
        return ask(scenario().report("n1", "h1", adapter="0000:03:00").report("n1", "h2", adapter=second), "n1/0000:03:00")

    assert [with_adapters(second).answer for second in ("0000:04:00", "0000:03:00")] == ["yes", "no"]
    assert_unknown(with_adapters(""), "the adapter of host port h2 is unknown")


def test_ports_that_share_a_cable() -> None:
    vlans = scenario(transport="iscsi").report("n1", "h1", nics=["eno1"]).report("n1", "h2", nics=["eno1"])
    assert_unknown(ask(vlans, "n1/h1"), "shares a network interface")
    two_tcp_ports = one_node(working(("iscsi:10.0.0.1", "iscsi:10.0.0.9:3260"), ("iscsi:10.0.0.2", "iscsi:10.0.0.9:3261")))
    assert_unknown(ask(two_tcp_ports, "iscsi:10.0.0.9:3260"), "shares its address")


def test_paths_of_unknown_origin() -> None:
    site = scenario()
    site.paths.append(Path("n1", "lun00", "", ""))
    assert_unknown(ask(site, "a0"), "LUN lun00 on n1 is of unknown origin")
    site = scenario().remove(node="n1", host="h2")
    site.paths += [Path("n1", f"lun{number:02}", "", "b0") for number in range(20)]
    assert_unknown(ask(site, "n1/h1"), "the host port is unknown")


@pytest.mark.parametrize("state", [PathState.MARGINAL, PathState.FLAPPING, PathState.SICK, PathState.CHECKING])
def test_an_unreliable_path_does_not_count(state: PathState) -> None:
    assert_unknown(ask(scenario().set(state, node="n1", target=C1), "C0"), "20 LUNs on n1 does not count")


def test_standby_paths_count_with_a_warning() -> None:
    verdict = ask(scenario().set(PathState.STANDBY, target=C1), "C0")
    assert verdict.answer == "yes" and "the array must fail over" in verdict.warnings[0]


def test_min_paths_counts_links() -> None:
    assert [ask(scenario(), "C0", min_paths=count).answer for count in (2, 3)] == ["yes", "no"]
    two_sessions = ask(scenario(cabling=[*TWO_PATHS, ("h2", "b1")]), "C0", min_paths=2)
    assert (two_sessions.answer, two_sessions.lost) == ("no", {})


def test_a_path_must_have_settled() -> None:
    site = scenario()
    back = {"n2": NodeAges(3600, {link(site, "n2", "h1", "a0"): 59, link(site, "n2", "h2", "b0"): 59})}
    assert_unknown(ask(site, "C1", ages=back), "failed or returned less than 60 s ago")
    assert [ask(site, "C1", ages=back, settle=59).answer, ask(site, "C0", ages=back).answer] == ["yes", "yes"]
    assert_unknown(ask(site, "C1", ages={"n2": NodeAges(5)}), "began to observe it")
    assert_unknown(ask(site, "C1", ages={"n2": back["n2"]._replace(new=set(back["n2"].changed))}), "began to observe it")


def test_a_wait_blames_no_link_and_hides_no_path() -> None:
    site = scenario()
    first, second = link(site, "n2", "h1", "a0"), link(site, "n2", "h2", "b0")
    both = NodeAges(3600, {first: 5, second: 5}, suspected={first, second})
    assert_unknown(ask(site, "C1", ages={"n2": both}), "waits 60 s after a path failure that it cannot assign to a link")
    [warning] = ask(site, "C1", ages={"n2": both._replace(changed={first: 5})}).warnings
    assert "on n2 would keep 2 paths. The check still waits for 1 of them" in warning
    site.set(PathState.SICK, node="n2", target="a0")
    [warning] = ask(site, "C1", ages={"n2": both._replace(changed={first: 5})}).warnings
    assert warning.endswith("on n2 would keep only 1 path, which is below min-paths")


def test_a_port_that_another_node_has_just_lost_is_distrusted() -> None:
    site = scenario().remove(node="n2", target=("a1", "b0")).set(PathState.FAILED, node="n1", target="b1")

    def after(seconds: float, detection: float = 30) -> StopVerdict:
        return ask(
            site, "C0", ages={"n1": NodeAges(3600, {link(site, "n1", "h2", "b1"): seconds}, 30), "n2": NodeAges(3600, {}, detection)}
        )

    assert_unknown(after(3), "other paths through port b1 have just failed")
    assert after(30).answer == "yes"
    assert_unknown(after(129, detection=130), "may need 130 s")
    assert after(130, detection=130).answer == "yes"
    assert_unknown(after(3000, detection=inf), "polling interval is unknown")


def test_a_host_port_without_a_link_is_believed_before_multipathd_notices() -> None:
    assert_unknown(ask(scenario().report("n1", "h2", link="down"), "A"), "h2 reports that its link is down")


def test_paths_through_a_part_in_maintenance_do_not_count() -> None:
    assert_unknown(ask(scenario(), "C1", maintenance=["C0"]), "controller C0, which is in maintenance")
    assert [ask(scenario(), part, maintenance=["C0"]).answer for part in ("C0", "A")] == ["yes", "yes"]
    partly_labelled = scenario(controllers=False).describe(vendor="ACME").label("a0", controller="C0")
    assert_unknown(ask(partly_labelled, "a1", maintenance=["C0"]), "may lead through controller C0")


def test_a_disk_without_a_map_and_a_namespace_count() -> None:
    both = (("fc:1", "fc:2"), ("fc:3", "fc:4"))
    san = one_node(
        working(*both),
        working(both[0], attachment=LunAccess.DIRECT),
        working(both[0], attachment=LunAccess.NVME),
        ports=[ArrayPort("fc:4", "ACME")],
    )
    assert [group.luns for group in ask(san, "fc:2").lost["n1"]] == [{"lun1"}, {"lun2"}]
    assert "without a multipath map" in ask(san, "fc:2").reasons[0]
    assert ask(san, "fc:4").answer == "yes"


@pytest.mark.parametrize(
    ("transport", "seconds", "words"),
    [("nvme", 600, "after 600 s"), ("nvme", 0, "after 0 s"), ("nvme", None, "600 s by default"), ("nvme", -1, ""), ("iscsi", None, "")],
)
def test_a_yes_warns_that_the_kernel_gives_up_an_nvme_path(transport: str, seconds: int | None, words: str) -> None:
    first, second = (f"{transport}:10.0.{net}.9:4420" for net in (1, 2))
    san = one_node(working(("", first), ("", second), min_paths=1), ports=[ArrayPort(port, "ACME") for port in (first, second)])
    facts = ConnectionFacts([ReachedPort(first, loss_seconds=seconds), ReachedPort(second, loss_seconds=5)])
    verdict = ask(san, "10.0.1.9", connections={"n1": facts})
    assert verdict.answer == "yes" and [words in warning for warning in verdict.warnings] == [True] * bool(words)


def test_a_local_nvme_disk_is_never_given_up() -> None:
    assert not ask(one_node(working(("", "nvme:0000:3d:00.0"), attachment=LunAccess.NVME)), "nvme:0000:3d:00.0").warnings


def test_a_flapping_nvme_connection_does_not_count() -> None:
    ids = ["nvme:tcp:10.0.1.1>10.0.1.9:4420", "nvme:tcp:10.0.2.1>10.0.2.9:4420"]
    detail = {
        "path_list": [{"id": path, "class": "active", "state": "live"} for path in ids],
        "namespaces": [{"nsid": 1, "wwid": "w", "paths": dict.fromkeys(ids, "optimized")}],
        "flapping_paths": ids[1:],
    }
    san = one_node(
        subsystem_patterns(Cell(NVME_SUBSYSTEM, "nqn", "degraded", (), detail))[0]["w"],
        ports=[ArrayPort(f"nvme:10.0.{net}.9:4420", "ACME") for net in (1, 2)],
    )
    assert_unknown(ask(san, "10.0.1.9"), "it is flapping")
    assert ask(san, "10.0.2.9").answer == "yes"


# -- generated SANs ---------------------------------------------------------------------------------------------------

NODES, ADAPTERS = ("n1", "n2", "n3"), ("0000:03:00", "0000:04:00")
CABLES = [*FOUR_PATHS, ("h3", "a0"), ("h1", "a02"), ("h2", "b12"), ("h4", "c1"), ("h4", "c2")]
STATES = [*[PathState.WORKING] * 12, *PathState]


@st.composite
def truths(draw: Any) -> tuple[Scenario, dict[tuple[str, str], str], str]:
    """Generate a fully known SAN with faults, the adapter of each host port, and the name of a part."""
    paths = []
    for node in NODES[: draw(st.integers(1, 3))]:
        zoned = draw(st.just(list(FOUR_PATHS)) | st.lists(st.sampled_from(CABLES), min_size=2, unique=True))
        for lun in range(draw(st.integers(1, 2))):
            paths += [Path(node, f"lun{lun}", *ends, draw(st.sampled_from(STATES))) for ends in zoned]
    site = Scenario(paths, draw(st.sampled_from(["fc", "iscsi"]))).label_all().describe(vendor="ACME")
    for path in paths:
        site.label(path.target, array="only")
    adapters = {end: draw(st.sampled_from(ADAPTERS)) for end in sorted({(path.node, path.host) for path in paths})}
    for (node, host), adapter in adapters.items():
        site.report(node, host, adapter=adapter, nics=[host])
    return site, adapters, draw(st.sampled_from(sorted({name for path in paths for name in true_parts(path, adapters)})))


def true_parts(path: Path, adapters: dict[tuple[str, str], str]) -> set[str]:
    """Return the parts that a path really passes through, without the product's model."""
    host = {f"{path.node}/{path.host}", f"{path.node}/{adapters[path.node, path.host]}"}
    return {*host, path.target, f"C{path.target[1]}", path.target[0].upper()}


def is_safe(site: Scenario, adapters: dict[tuple[str, str], str], part: str) -> bool:
    survivors = [path for path in site.paths if path.state not in DOWN_STATES and part not in true_parts(path, adapters)]
    return {(path.node, path.lun) for path in survivors} == {(path.node, path.lun) for path in site.paths}


def forget_something(draw: Any, site: Scenario) -> Scenario:
    """Return a copy that lacks some labels, adapters, ends of paths and reports."""
    site, rarely = deepcopy(site), st.sampled_from([False, False, False, True])
    for target in sorted({path.target for path in site.paths}):
        site.label(target, **{field: "" for field in ("controller", "fabric") if draw(rarely)})
    for node, ports in site.host_ports.items():
        site.host_ports[node] = [port for port in ports if not draw(rarely)]
    for path in draw(st.lists(st.sampled_from(site.paths), max_size=2)):
        setattr(path, draw(st.sampled_from(["host", "target"])), "")
    if draw(rarely) and draw(rarely):
        site.silence(draw(st.sampled_from(NODES)))
    return site


@given(truths())
def test_with_full_knowledge_yes_and_no_are_both_true(truth: Any) -> None:
    site, adapters, part = truth
    answer = ask(site, part).answer
    assert answer == "unknown" or (answer == "yes") == is_safe(site, adapters, part)
    if all(path.state is PathState.WORKING for path in site.paths):
        assert answer != "unknown"


@settings(max_examples=max(300, settings().max_examples))  # few of the generated SANs give a yes
@given(truths(), st.data())
def test_less_knowledge_never_gives_a_wrong_yes(truth: Any, data: st.DataObject) -> None:
    site, adapters, part = truth
    try:
        verdict = ask(forget_something(data.draw, site), part)
    except UsageError:
        assume(False)  # the part itself was forgotten
    if verdict.answer == "yes":
        assert is_safe(site, adapters, part) and ask(site, part).answer != "no"


def test_a_reason_that_concerns_every_node_says_so() -> None:
    groups = (Group(working(("fc:2100000e1e000101", "fc:50014380242b0101")), frozenset({"a"})),)
    san = San([SanNode(f"n{number}", groups) for number in range(7)])
    verdict = ask(san, "fc:50014380242b0101")
    assert "on all 7 nodes" in verdict.reasons[0] and "on all 7 nodes" in verdict.not_checked[0].message

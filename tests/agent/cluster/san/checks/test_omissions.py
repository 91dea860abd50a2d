"""What `ok-to-stop` may and may not leave out: virtual host ports, local disks, storages without paths, and the claim of a restart."""

import pytest
from msgspec.structs import replace

from agent.cluster.san.checks.question import NodeAges, Question
from agent.cluster.san.checks.restart import RestartClaim, restart_doubt
from agent.cluster.san.graph import San
from agent.cluster.san.paths import Group, LunAccess, PathState
from agent.cluster.san.patterns import map_pattern
from apply.cells.direct_disks import PathlessStorage
from apply.cells.ports import AMBIGUOUS, LocalLun
from tests.agent.cluster.san.questions import C1, ask, assert_unknown, working
from tests.agent.cluster.san.scenarios import scenario
from tests.agent.cluster.view.san.fake_view import map_cell

SAS_DISK = working(("sas:0000:02:00.0", "sas:5000c500d1e2f301"), attachment=LunAccess.DIRECT)
SAS_ARRAY = working(("sas:0000:03:00.0", "sas:500c0ff000000000"), ("sas:0000:04:00.0", "sas:500c0ff000000400"))


def with_luns(local=(), **patterns):
    """Return a sound Fibre Channel SAN with one node, which also has these LUNs."""
    san = scenario(nodes=1).describe(vendor="ACME").san()
    node = san.nodes["n1"]
    groups = (*node.groups, *(Group(pattern, frozenset({name})) for name, pattern in patterns.items()))
    return San([replace(node, groups=groups, ports=replace(node.ports, local_luns=local))], san.labels)


def test_virtual_host_ports():
    def second_port(physical):
        return ask(scenario().report("n1", "h1").report("n1", "h2", physical=physical), "n1/h1")

    assert second_port("fc:10000000c9ffffff").answer == "yes"
    assert_unknown(second_port(scenario().host_id("n1", "h1")), "shares a physical port")
    assert_unknown(second_port(AMBIGUOUS), "pathmesh san confirm independent")
    assert_unknown(ask(scenario(), "n1/h1"), "may be virtual ports")


def test_a_sas_disk_counts_only_for_its_adapter_and_for_sas_arrays():
    verdict = ask(with_luns(disk=SAS_DISK), "C0", min_paths=2)
    assert verdict.answer == "yes" and "LUN disk" in dict(verdict.not_checked)["local-disks"]
    san = with_luns(disk=SAS_DISK, shelf=SAS_ARRAY)
    assert ask(san, "n1/sas:0000:02:00.0").answer == "no"
    assert_unknown(ask(san, "array@500c0ff000000000", ignored_luns=frozenset({"shelf"})), "--ignore-lun disk")


def test_a_map_of_unknown_origin_is_left_out_only_if_it_is_proven_local_or_ignored():
    luns = {"raid": working(("", "")), "shelf": SAS_ARRAY}
    assert_unknown(ask(with_luns(**luns), "C0"), "--ignore-lun raid")
    ignored = ask(with_luns(**luns), "C0", ignored_luns=frozenset({"raid"}))
    assert ignored.answer == "yes" and "raid is left out at your request" in ignored.warnings[0]
    external, internal = (with_luns([LocalLun("raid", internal=value)], **luns) for value in (False, True))
    assert ask(external, "C0").answer == "yes"
    assert [ask(san, "sas:500c0ff000000000").answer for san in (external, internal)] == ["unknown", "yes"]


@pytest.mark.parametrize(
    ("portal", "exposed", "safe"),
    [("10.0.1.100", ["a0", "C0", "A"], ["a1", "C1", "B"]), ("10.0.9.9:3260", ["C1", "B"], ["a0"]), ("nas.example", ["a1", "C1", "B"], [])],
)
def test_a_storage_without_host_paths(portal, exposed, safe):
    site, pathless = scenario(transport="iscsi").describe(vendor="ACME"), {"n1": [PathlessStorage("zfs", portal)]}
    for part in exposed:
        assert_unknown(ask(site, part, pathless=pathless), "--ignore-lun zfs")
        assert ask(site, part, pathless=pathless, ignored_luns=frozenset({"zfs"})).answer == "yes"
    assert [ask(site, part, pathless=pathless).answer for part in safe] == ["yes"] * len(safe)


def test_a_lun_with_a_host_port_is_not_left_out_although_it_is_reported_as_local():
    san = with_luns([LocalLun("raid", internal=True)], raid=working(("fc:9", "")))
    assert_unknown(ask(san, "C0"), "the array port is unknown")


def test_paths_beyond_the_limit_give_neither_yes_nor_no():
    san = with_luns(wide=map_pattern(map_cell("wide", paths={"visible": 64})))
    assert_unknown(ask(san, "array@5001438000000001"), "more paths to LUN wide")


def test_a_map_that_is_presumed_to_be_detaching_counts():
    [last_paths] = scenario(luns=1).remove(target=C1).san().nodes["n1"].groups
    site = scenario().node("n1", detaching=(Group(last_paths.pattern._replace(detaching=True), frozenset({"leaving"})),))
    assert_unknown(ask(site, "C0"), "LUN leaving on n1")
    assert ask(site, "C1").answer == "yes"


def test_a_restart_is_believed_only_as_far_as_the_links_support_it():
    def is_believed(claim, changed=2, others=3600, vendor="ACME", state=PathState.WORKING):
        san = scenario(nodes=1).describe(vendor=vendor, product="2145").set(state).san()
        part = san.resolve("C0")
        ages = NodeAges(others, dict.fromkeys(sorted(part.links)[:changed], 70))
        return restart_doubt(san, part, Question([], {"n1": ages}), claim) is None

    returned = RestartClaim(returned=True)
    assert is_believed(returned) and not is_believed(RestartClaim())
    assert not any(is_believed(returned, changed) for changed in (0, 1))
    assert not is_believed(returned, state=PathState.FAILED)
    assert not is_believed(returned._replace(since=65))
    assert is_believed(returned._replace(since=100), changed=0, others=70)  # the agent has restarted meanwhile
    assert not is_believed(returned, vendor="IBM") and is_believed(returned._replace(verified=True), vendor="IBM")


def test_sata_and_pcie_disks_block_no_answer():
    disks = {"sata": working(("", "sas:ata-1.00")), "pcie": working(("", "nvme:0000:3d:00.0"), attachment=LunAccess.NVME)}
    san = with_luns([LocalLun("sata", internal=True)], shelf=SAS_ARRAY, **disks)
    assert [ask(san, part).answer for part in ("C0", "A", "sas:500c0ff000000000", "nvme:0000:3d:00.0")] == ["yes", "yes", "yes", "no"]


@pytest.mark.parametrize(("queueing", "mentioned"), [("none", True), ("off", True), ("retry", False), ("on", False)])
def test_a_lun_that_does_not_queue_is_mentioned(queueing: str, mentioned: bool) -> None:
    queues = map_pattern(map_cell("a", queueing=queueing)).queues
    site = scenario()
    pattern = site.san().nodes["n1"].groups[0].pattern._replace(queues=queues)
    verdict = ask(with_luns(impatient=pattern), site.target_id("a0"))
    assert verdict.answer == "yes" and any("impatient on n1 is not queued" in text for text in verdict.warnings) == mentioned

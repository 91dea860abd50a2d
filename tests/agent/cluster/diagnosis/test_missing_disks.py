"""The rules that say why a node has no map for a LUN, or does not see it."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from agent.cli.screens.missing_disks import no_map_lines
from agent.cli.terminal.console import Console
from agent.cluster.diagnosis.absence import LackingNode, Route, explain_absence
from agent.cluster.diagnosis.no_map import Entry, UnmappedLun, explain_no_map
from agent.cluster.san.graph import San
from agent.cluster.san.ports import path_ends
from agent.cluster.view.queries.unmapped_luns import UnmappedLuns
from agent.host.readers.connections import connection_facts
from agent.reports.missing_disks import lun_absences, no_map_json
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.connections import ConnectionFacts, ReachedPort
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.node_facts import NodeFacts
from apply.cells.unmapped import Obstacle, UnmappedDisk, UnmappedFacts, UnmappedGroup
from apply.health.reasons.connections import HostConnections
from scripts.golden.host.path_reasons import UNMAPPED
from store.codes.hints import commands_in
from store.codes.precautions import CHECK_NAMES
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.features.audit.evidence import evidence_of

NOT_ALLOWED = UnmappedGroup(obstacles=(Obstacle("allow-list", "strict"),))
BY_WWID = UnmappedGroup(obstacles=(Obstacle("blacklist", 'wwid ".*"', "/etc/multipath.conf:2"),))
BY_NAME = UnmappedGroup(obstacles=(Obstacle("blacklist", 'devnode "sd"', "/x/95-pathmesh-overrides.conf:2", 'devnode "^sd"', ("sda",)),))


def step(group, entry=Entry.NONE, **managed):
    return explain_no_map(UnmappedLun("36a", group, ("sdb", "sdc"), entry, managed)).step


@pytest.mark.parametrize(
    ("group", "in_monitor_mode", "if_managed"),
    [
        (NOT_ALLOWED, ["multipath -a 36a && multipathd add map 36a"], []),
        (BY_WWID, ['wwid "^36a$"', "multipathd reconfigure"], []),
        (BY_NAME, ['devnode "^sd"', "multipathd reconfigure"], ['devnode "^sd"']),
    ],
)
def test_the_step_depends_on_the_mode(group, in_monitor_mode, if_managed):
    assert commands_in(step(group)) == in_monitor_mode
    assert commands_in(step(group, n1=group)) == [*if_managed, "pathmesh lun add 36a"]
    assert commands_in(step(group, Entry.ENABLED, n1=group))[-1] == "pathmesh apply --now"
    assert commands_in(step(group, Entry.DISABLED, n1=group))[-1] == "pathmesh lun unset 36a disable"


def test_an_exception_names_the_disks_that_it_admits_and_never_a_managed_file():
    assert "also admits sda" in step(BY_NAME) and "of the cluster's overrides" in step(BY_NAME)
    assert "admits" not in step(BY_WWID) and "of /etc/multipath.conf" in step(BY_WWID)


def test_a_rule_without_a_safe_exception_is_narrowed():
    group = UnmappedGroup(obstacles=(Obstacle("blacklist", 'property "ID_BUS"', "/etc/multipath.conf:2"),))
    for text in (step(group), step(group, n1=group)):
        assert "first narrow that rule" in text and "blacklist_exceptions" not in text
    assert "narrow" not in step(BY_WWID) + step(BY_NAME)


def test_a_command_that_acts_on_one_host_says_so():
    assert step(NOT_ALLOWED).endswith("` on that node") and step(NOT_ALLOWED, Entry.ENABLED, n1=NOT_ALLOWED).endswith("` on that node")
    assert step(NOT_ALLOWED, n1=NOT_ALLOWED).endswith("`")


def test_paths_of_different_sizes_are_rescanned_before_any_map():
    text = step(UnmappedGroup(obstacles=(Obstacle("sizes-differ", "sdb has 1 byte"),)))
    assert commands_in(text) == ["echo 1 | tee /sys/block/sdb/device/rescan /sys/block/sdc/device/rescan", "multipathd reconfigure"]
    assert text.index(CHECK_NAMES) < text.index("multipathd reconfigure")
    assert "different disks" in text


def test_native_multipath_is_named_first_if_it_is_off():
    off = replace(NOT_ALLOWED, native_is_off=True)
    found = explain_no_map(UnmappedLun("uuid.1", off))
    assert found.causes == ("native-multipath-off", "allow-list") and "nvme_core.multipath" in found.why
    assert "nvme_core.multipath" in step(off) and commands_in(step(off)) == commands_in(step(NOT_ALLOWED))
    assert "nvme_core" not in step(NOT_ALLOWED) + step(replace(off, is_boot_disk=True))


def test_only_a_lun_without_an_obstacle_points_to_the_log():
    assert "journalctl -u multipathd" in step(UnmappedGroup()) and "journalctl" not in step(NOT_ALLOWED)


@pytest.mark.parametrize("facts", [{"users": ("sdb is swap",)}, {"named_in": ("VM 101",)}, {"unknown": "no access"}])
def test_what_must_be_stopped_comes_before_the_command_on_every_managed_node(facts):
    group, [value] = replace(NOT_ALLOWED, **facts), facts.values()
    for text in (step(group), step(NOT_ALLOWED, n1=NOT_ALLOWED, n2=group)):
        assert "".join(value) in text.partition("`")[0] and "first" in text
    assert "first" not in step(NOT_ALLOWED, n1=NOT_ALLOWED, n2=NOT_ALLOWED)
    assert "nothing uses or names a path on n2" in step(NOT_ALLOWED, n1=NOT_ALLOWED, n2=None)


@pytest.mark.parametrize(
    ("group", "entry"),
    [
        (replace(NOT_ALLOWED, is_boot_disk=True), Entry.NONE),
        (replace(NOT_ALLOWED, manager="Longhorn"), Entry.NONE),
        (replace(NOT_ALLOWED, obstacles=(Obstacle("of-a-later-version"),)), Entry.NONE),
        (NOT_ALLOWED, Entry.PROXMOX),
        (NOT_ALLOWED, Entry.RETIRED),
        (None, Entry.NONE),
    ],
)
def test_some_luns_are_never_offered(group, entry):
    for text in (step(group, entry), step(group, entry, n1=group)):
        assert "multipath -a" not in text and "lun add" not in text


@pytest.mark.parametrize("facts", [{"is_boot_disk": True}, {"manager": "Longhorn"}])
def test_another_managed_node_can_forbid_the_map(facts):
    text = step(NOT_ALLOWED, n1=NOT_ALLOWED, n2=replace(NOT_ALLOWED, **facts))
    assert "n2" in text and not commands_in(text)


def test_the_old_report_of_another_managed_node_proves_nothing():
    facts = UnmappedFacts([replace(NOT_ALLOWED, luns=(UnmappedDisk("36a", ("sdb", "sdc")),))], has_managed_files=True)
    cells = evidence_of(n1=[facts], n2=[facts]).cells
    assert "not current" in explain_no_map(UnmappedLuns(cells, None, ["n2"]).lun("36a", "n1")).step
    assert "first" not in explain_no_map(UnmappedLuns(cells, None).lun("36a", "n1")).step


@pytest.mark.parametrize(("retires", "cancelled", "entry"), [(True, False, "RETIRED"), (True, True, "NONE"), (False, False, "NONE")])
def test_a_retirement_counts_before_any_node_has_reported_it(retires, cancelled, entry):
    task = SimpleNamespace(wwid="36a", operation=SimpleNamespace(retires=retires), cancelled=cancelled)
    config = SimpleNamespace(monitored=SimpleNamespace(luns={}), tasks={"t": SimpleNamespace(task=task)})
    assert UnmappedLuns(evidence_of(n1=[]).cells, config).entry("36a") is Entry[entry]


def test_the_view_adds_a_newer_user_a_failed_reading_and_a_retirement_elsewhere():
    def lun(*cells, **others):
        return UnmappedLuns(evidence_of(n1=list(cells), **others).cells, None).lun("36a", "n1")

    group = replace(NOT_ALLOWED, luns=(UnmappedDisk("36a", ("sdb", "sdc")),))
    facts = UnmappedFacts([group])
    assert lun(facts) == UnmappedLun("36a", NOT_ALLOWED, ("sdb", "sdc"))
    assert lun(facts, *direct_disk_cells([DirectDisk("36a", "sdb", used_by=["swap"])], 0)).group.users == ("sdb: swap",)
    assert lun(facts_cell(facts.SUBJECT, facts, "no answer")).group.unknown == "no answer"
    assert lun(facts, n2=[UnmappedFacts([replace(group, is_retired=True)])]).entry is Entry.RETIRED
    assert list(lun(replace(facts, has_managed_files=True)).managed_nodes) == ["n1"]


def test_the_golden_cell_is_readable():
    cell = msgspec.msgpack.decode((Path(__file__).parents[3] / "data/golden/path_reasons-1/unmapped.cell").read_bytes(), type=Cell)
    assert list(read_facts(cell, UnmappedFacts).facts.groups) == UNMAPPED.groups


PORTAL, OTHER_PORTAL, FC_PORT = "iscsi:10.0.1.200:3260", "iscsi:10.0.9.200:3260", "fc:524a937000000001"


@pytest.mark.parametrize(
    ("route", "ports", "complete", "reason", "initiator"),
    [
        (Route(PORTAL, "iqn.a"), [ReachedPort(PORTAL, ["iqn.a"])], True, "not-presented", "iqn.host"),
        (Route(PORTAL, "iqn.a"), [ReachedPort(PORTAL, ["iqn.b"])], True, "not-connected", "iqn.host"),
        (Route(PORTAL, "iqn.a"), [ReachedPort(OTHER_PORTAL, ["iqn.a"])], True, "not-connected", "iqn.host"),
        (Route(PORTAL, "iqn.a"), [], False, "unknown", "iqn.host"),
        (Route(FC_PORT), [ReachedPort(FC_PORT)], True, "not-presented", "2100"),
        (Route(FC_PORT), [], True, "not-connected", "2100"),
        (Route(FC_PORT, "nqn.a", is_namespace=True), [ReachedPort(FC_PORT)], True, "not-presented", "nqn.host"),
        (Route("sas:5000"), [], True, "unknown", ""),
    ],
)
def test_a_node_is_either_not_connected_or_lacks_the_mapping(route, ports, complete, reason, initiator):
    node = LackingNode("n2", ConnectionFacts(ports, complete, ["iqn.host"], ["2100"], ["nqn.host"]))
    absence = explain_absence(node, [route], str)
    assert (absence.reason, "".join(absence.initiators)) == (reason, initiator)
    assert route.port in absence.message and initiator in absence.hint and ("rescan" in absence.hint) == (reason != "not-connected")
    assert explain_absence(node._replace(gap="it is offline"), [route], str)[::4] == ("unknown", "")


def test_another_disk_proves_the_connection_of_a_node_without_facts():
    assert explain_absence(LackingNode("n2", ConnectionFacts(), ["sas:5000"]), [Route("sas:5000")], str).reason == "not-presented"


def test_a_namespace_below_a_map_is_attached_and_not_mapped():
    port = path_ends("nvme:tcp:->10.0.1.200:4420")[1]
    hint = explain_absence(LackingNode("n2", ConnectionFacts([ReachedPort(port)])), [Route(port)], str).hint
    assert "attach it" in hint and "`pathmesh lun rescan --node n2`" in hint


def test_of_several_host_nqns_only_that_of_the_subsystem_is_named(tmp_path):
    for number, (subsystem, host) in enumerate((("nqn.a", "nqn.host"), ("nqn.B", "nqn.keyed"))):
        controller = tmp_path / f"sys/class/nvme-subsystem/nvme-subsys{number}/nvme{number}"
        controller.mkdir(parents=True)
        files = {"../subsysnqn": subsystem, "transport": "tcp", "address": "traddr=127.0.2.1,trsvcid=4420", "state": "live"}
        for name, text in {**files, "hostnqn": host}.items():
            (controller / name).write_text(text)
    node = LackingNode("n2", connection_facts(tmp_path, HostConnections(tmp_path / "sys", path_ends)))

    def names(subsystem):
        return explain_absence(node, [Route("nvme:127.0.2.1:4420", subsystem, is_namespace=True)], str).initiators

    assert (names("nqn.b"), names("nqn.not-connected")) == (["nqn.keyed"], ["nqn.host", "nqn.keyed"])


def absences_of_n2(*, daemon="running", is_fresh=True, is_retired=False, omitted=0, cells=()):
    """Return the reasons why n2 lacks a LUN that n1 has without a map."""
    group = UnmappedGroup((UnmappedDisk("36a", ("sdb", "sdc")),), array_ports=(FC_PORT,), is_retired=is_retired)
    view = evidence_of(
        n1=[UnmappedFacts([group])], n2=[ConnectionFacts([ReachedPort(FC_PORT)], True), UnmappedFacts(omitted=omitted), *cells]
    ).cells
    view.node_facts = lambda _: NodeFacts(daemon=daemon)
    view.fresh_nodes = lambda: ["n1", "n2"] if is_fresh else ["n1"]
    view.excluded_nodes, view.maintenance, view.san = set, dict, lambda: San(())
    return [entry["reason"] for entry in lun_absences(view, UnmappedLuns(view, None), "36a")]


def test_a_node_lacks_a_lun_only_if_it_would_report_it():
    assert absences_of_n2() == absences_of_n2(daemon="not-installed") == ["not-presented"]
    assert absences_of_n2(daemon="down") == absences_of_n2(is_fresh=False) == ["unknown"]
    assert absences_of_n2(omitted=1) == ["unknown"]
    assert absences_of_n2(cells=[Cell(MULTIPATH_MAP, "36a", "pending")]) == ["unknown"]


def test_no_node_is_told_to_scan_for_a_retired_lun():
    assert not absences_of_n2(is_retired=True)


def test_luns_with_the_same_step_share_one_explanation():
    facts = UnmappedFacts([replace(NOT_ALLOWED, luns=(UnmappedDisk("36a", ("sdb", "sdc")), UnmappedDisk("36b", ("sdd", "sde"))))])
    luns = UnmappedLuns(evidence_of(n1=[facts]).cells, None)
    entries = no_map_json(SimpleNamespace(fresh_nodes=lambda: ["n1"]), luns)
    _, _, subject, shared_step = no_map_lines(Console(), entries, with_wwids=True)
    assert subject.startswith("  36a, 36b on n1: ") and "`multipath -a WWID && multipathd add map WWID`" in shared_step
    assert "`multipath -a 36a && " in no_map_lines(Console(), entries[:1])[-1]

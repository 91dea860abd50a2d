"""The checks that the nodes agree."""

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.peers.table import CHECKS
from agent.features.audit.facts.peers import peer_facts
from agent.features.audit.model.check import Examined, NotChecked, Note, Warn
from agent.host.readers.subjects import REREADING
from apply.cells.apply_outcome import BEHIND_SECONDS, ApplyOutcome, ApplyState, apply_cell
from apply.cells.audit.facts import facts_cell, read_facts
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.audit.peers import PeerFacts
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.cells.kept_queueing import KeptQueueing
from apply.config.expected_nodes import ExpectedNodes
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.syntax.reader import read_conf
from scripts.golden.host.map_settings import MAP_SETTINGS
from scripts.golden.host.proxmox import MEMBERS
from store.health.cells import AUDIT_FACTS, NVME_SUBSYSTEM, STORAGE, Cell
from tests.agent.cluster.problems.site import running_site
from tests.agent.features.audit.cells import POD, A, B, C, lun, sees
from tests.agent.features.audit.evidence import evidence_of

INSTANCE = {"used_by": ["open:qemu"], "guests": {"running": [{"name": "instance-0000002a"}]}}


def settings(conf="", handler="1 alua", **state):
    maps = tuple(Map(wwid, vend="ACME", prod="X", hwhandler=handler, **state) for wwid in (A, B, C))
    return peer_facts(DaemonSnapshot(1, read_conf(conf), Topology(maps), {}))


def results(kind=Warn, **nodes):
    evidence = evidence_of(**nodes)
    return {(check.code, result.node) for check in CHECKS for result in check.run(evidence) if isinstance(result, kind)}


[AGENTS] = (check for check in CHECKS if check.code == "node-without-agent")
SOUND = lun((50, 50), (10, 10))


@pytest.mark.parametrize(
    ("third", "code"),
    [
        ([SOUND], None),
        ([], None),
        ([Cell(STORAGE, "proxmox:san", "missing", ("proxmox-lun-lost",), {"luns": [A]})], "needed-lun-missing"),
        ([SOUND, Cell(STORAGE, "proxmox:san", "healthy")], None),
        ([sees()], "paths-without-map"),
        ([lun(state="missing", reasons=("blacklisted",))], "paths-without-map"),
        ([sees(local=True)], None),
        ([sees(retired=True)], None),
        ([lun((50,), (10,))], "path-counts-differ"),
        ([lun((50,), (10,), acked={"id": "1"})], None),
        ([lun((50,), (10,), baseline=list("abcd"))], None),
        ([lun((50,), reasons=("detaching",)), sees()], None),
        ([lun((50,) * 8, acked={"id": "1"})], None),
        ([lun((1, 1, 1, 1))], "alua-ignored"),
        ([lun((10, 10), (50, 50))], None),
        ([lun((10, 10, 10, 10))], None),
        ([lun((50, 50, 10, 10))], "mixed-path-group"),
        ([lun((50, 50, -10, -10))], None),
        ([lun((50,), (50,), (10,), (10,))], "path-groups-differ"),
        ([lun((50,), (-50,), (10, 10))], None),
        ([SOUND, settings("overrides {\n no_path_retry 18\n}\n")], "map-settings-differ"),
        ([SOUND, settings("defaults {\n no_path_retry fail\n failback manual\n}\n")], None),
        ([SOUND, settings(f"multipaths {{\n multipath {{\n wwid {A}\n no_path_retry 5\n }}\n}}\n")], "map-settings-differ"),
        ([SOUND, settings(f"multipaths {{\n multipath {{\n wwid {B}\n no_path_retry 5\n }}\n}}\n")], None),
    ],
)
def test_a_node_is_compared_with_two_sound_nodes(third, code):
    assert results(n1=[SOUND, settings()], n2=[SOUND, settings()], n3=third) == ({(code, "n3")} if code else set())


@pytest.mark.parametrize(("retries", "path", "warns"), [("18", "active", True), ("18", "failed", False), ("fail", "active", False)])
def test_disabled_queueing_differs_unless_the_retries_may_have_run_out(retries, path, warns):
    conf = f"overrides {{\n no_path_retry {retries}\n}}\n"
    off = settings(conf, queueing="off", path_groups=(PathGroup(paths=(DaemonPath(dm_st=path),)),))
    assert results(n1=[SOUND, off], n2=[SOUND, settings(conf)]) == ({("map-settings-differ", "n1")} if warns else set())


@pytest.mark.parametrize(
    ("state", "seconds", "error", "is_compared"),
    [
        (ApplyState.PENDING, 1, "", False),
        (ApplyState.IN_SYNC, 1, REREADING, False),
        (ApplyState.PENDING, BEHIND_SECONDS, "", True),
        (ApplyState.FAILED, 1, "", True),
        (ApplyState.IN_SYNC, 1, "multipathd is busy", True),
    ],
)
def test_a_node_is_left_out_only_while_it_applies_or_reads_again(state, seconds, error, is_compared):
    other = settings("overrides {\n no_path_retry 18\n}\n")
    changing = [SOUND, facts_cell(PeerFacts.SUBJECT, other, error), apply_cell(ApplyOutcome(state, "new", since=1.0), 1.0 + seconds)]
    nodes = {"n1": [SOUND, settings()], "n2": [SOUND, settings()], "n3": changing, "n4": [SOUND, other], "n5": [SOUND, settings()]}
    assert {node for _, node in results(**nodes)} == ({"n3", "n4"} if is_compared else {"n4"})
    assert (("map-settings-differ", "n3") in results(NotChecked, **nodes)) == (not is_compared and not error)


@pytest.mark.slow
def test_the_audit_does_not_warn_after_a_change_that_all_nodes_apply():
    with running_site() as site:
        site.audit_warnings("--refresh")
        site.cluster.stop("n2", "agent")  # its timers now differ from those of the others
        site.cluster.start("n2", "agent")
        site.cluster.wait(20)
        site.cluster.run("lun", "set", "vm-01", "no-path-retry=24")
        statuses = []
        for _ in range(12):
            site.cluster.wait(0.5)
            statuses += [
                item["status"] for item in site.cluster.get("/v1/audit?refresh=false")["checks"] if item["code"] == "map-settings-differ"
            ]
        assert set(statuses) == {"not-checked", "passed"} and statuses[-1] == "passed"
        facts = [
            read_facts(site.cluster._nodes["n1"].view.cell(node, AUDIT_FACTS, "peers"), PeerFacts).facts for node in ("n1", "n2", "n3")
        ]
        assert all("24" in {entry.values["no_path_retry"] for entry in own.settings} for own in facts)


def without_alua(*paths, **first_path):
    """Return a map whose paths have priority 1. Each is given as its class and its group."""
    cell = lun((1,) * len(paths))
    for listed, (path_class, group) in zip(cell.detail["path_list"], paths, strict=True):
        listed.update({"class": path_class, "group": group})
    cell.detail["path_list"][0].update(first_path)
    return cell


ACTIVE, STANDBY = ("active", 1), ("standby", 1)


@pytest.mark.parametrize(
    ("cell", "kind"),
    [
        (without_alua(ACTIVE, ACTIVE, STANDBY, STANDBY), Warn),
        (without_alua(ACTIVE, ("active", 2), ("standby", 2)), Warn),
        (without_alua(ACTIVE, ("active", 2), ("standby", 3), ("standby", 4)), None),
        (without_alua(ACTIVE, ACTIVE, ("standby", 2), ("standby", 2)), None),
        (without_alua(STANDBY, STANDBY), None),
        (without_alua(("active", 0), ("standby", 0)), None),
        (without_alua(("failed", 1), ACTIVE, STANDBY), NotChecked),
        (without_alua(("transient", 1), ACTIVE, STANDBY), NotChecked),
        (without_alua(STANDBY, ACTIVE, access_state="transitioning"), NotChecked),
    ],
)
def test_standby_paths_in_a_group_with_active_ones_are_reported_outside_a_takeover(cell, kind):
    [check] = (check for check in CHECKS if check.code == "mixed-path-group")
    objections = [result for result in check.run(evidence_of(n1=[cell])) if not isinstance(result, Examined)]
    assert [type(result) for result in objections] == ([kind] if kind else [])
    assert all("`path_grouping_policy failover`" in result.cure for result in objections if kind is Warn)


def test_without_a_majority_both_nodes_are_named():
    found = results(n1=[SOUND, settings()], n2=[SOUND, settings(handler="0")])
    assert found == {("map-settings-differ", "n1"), ("map-settings-differ", "n2")}


@pytest.mark.parametrize(("handler", "found"), [("1 alua", {("alua-ignored", "n1")}), ("0", set())])
def test_one_host_alone_can_ignore_alua(handler, found):
    assert results(n1=[lun((1, 1)), settings("overrides {\n prio const\n detect_prio no\n}\n", handler)]) == found


@pytest.mark.parametrize("users", [POD, INSTANCE])
def test_a_volume_is_compared_only_between_the_nodes_that_use_it(users):
    found = results(n1=[lun((50, 50), **users)], n2=[sees()], n3=[lun((50,))], n4=[lun((50,), **users)])
    assert found == {("path-counts-differ", "n4")}


def test_only_the_expected_nodes_need_a_configured_lun():
    config = SimpleNamespace(
        members=(), hold=None, is_held=lambda _: False, expected={A: ExpectedNodes(frozenset({"n1", "n2"}), "explicit")}
    )
    missing = lun(state="missing", reasons=("not-visible",))
    assert results(config=config, n1=[SOUND], n2=[missing], n3=[missing], n4=[lun((50,))]) == {("needed-lun-missing", "n2")}


def test_the_paths_of_nvme_subsystems_are_counted():
    assert results(n1=[lun((1, 1), kind=NVME_SUBSYSTEM)], n2=[lun((1,), kind=NVME_SUBSYSTEM)]) == {("path-counts-differ", "n2")}


def test_unknown_facts_do_not_pass():
    assert not results(NotChecked, n1=[SOUND, settings(), sees()])
    assert results(NotChecked, n1=[lun(state="unknown"), sees()]) == {(check.code, "n1") for check in CHECKS if check is not AGENTS}
    assert ("mixed-path-group", "n1") in results(NotChecked, n1=[lun((50, -10))])
    assert results(NotChecked, n1=[lun((50,), product="new"), settings()]) == {("map-settings-differ", "n1")}


def test_only_working_luns_are_examined():
    config = SimpleNamespace(members=(), hold=None, is_held=lambda _: False, expected={A: ExpectedNodes(frozenset({"n1"}), "explicit")})
    sound, dead = (
        [lun((50, 50), (10, 10), alias="data"), settings(), sees()],
        [lun((-50, -50), (-10, -10), alias="data"), settings(), sees()],
    )
    on_n1 = {(check.code, "n1") for check in CHECKS if check is not AGENTS}
    assert on_n1 <= results(Examined, config=config, n1=sound, n2=sound)
    assert on_n1 <= results(NotChecked, config=config, n1=dead, n2=sound)
    assert not on_n1 & results(Examined, config=config, n1=dead, n2=sound)
    assert not results(Examined, n1=[settings()], n2=[settings()])


def test_constant_priorities_do_not_pass_without_the_facts_about_alua():
    assert ("alua-ignored", "n1") in results(NotChecked, n1=[lun((1, 1)), settings()]) - results(Examined, n1=[lun((1, 1)), settings()])


@pytest.mark.parametrize(("more", "named"), [({}, True), ({"paths": 1}, False), ({"local": True}, False), ({"retired": True}, False)])
def test_a_lun_without_a_map_on_any_node_is_a_note(more, named):
    assert results((Note, Warn), n1=[sees(**more)]) == ({("paths-without-map", "n1")} if named else set())


def test_a_dev_loss_tmo_that_is_not_set_is_not_600():
    unset, explicit = [SOUND, settings()], [SOUND, settings("defaults {\n dev_loss_tmo 600\n}\n")]
    assert results(n1=unset, n2=unset, n3=explicit) == {("map-settings-differ", "n3")}


def named(first, second, *facts):
    """Return the maps of A and B with these names. None stands for a LUN that the node does not see."""
    return [*(lun((50, 50), wwid=wwid, alias=name) for wwid, name in ((A, first), (B, second)) if name), *facts]


UNUSED = (NameFacts(), settings("defaults {\n alias_prefix san\n}\n"))
USED = (NameFacts([UsedName("mpatha-part1", ["/etc/fstab"], "mpatha")]), UNUSED[1])


@pytest.mark.parametrize(
    ("first", "second", "kind"),
    [
        (named("db", "web", *UNUSED), named("db", "web", *UNUSED), None),
        (named("db", "web", *UNUSED), named("web", "db", *UNUSED), Warn),
        (named("db", "web", *UNUSED), named("db1", "web1", *UNUSED), None),
        (named("boot", None, *UNUSED), named(None, "boot", *UNUSED), None),
        (named("db", "web", *UNUSED), named(None, "db", *UNUSED), None),
        (named("db", "web", *UNUSED), named(None, "db", sees(), *UNUSED), Warn),
        (named("mpatha", "mpathb", *UNUSED), named("mpathb", "mpatha", *UNUSED), None),
        (named("sana", "sanb", *UNUSED), named("sanb", "sana", *UNUSED), None),
        (named("mpatha", "mpathb", *UNUSED), named("mpathb", "mpatha", *USED), Warn),
        (named("mpatha", "mpathb", *UNUSED), named("mpathb", "mpatha"), NotChecked),
        (named("sana", "sanb", *UNUSED), named("sanb", "sana", NameFacts()), NotChecked),
    ],
)
def test_a_name_means_one_lun(first, second, kind):
    for tested in (Warn, NotChecked):
        nodes = {node for code, node in results(tested, n1=first, n2=second) if code == "map-name-ambiguous"}
        assert nodes == ({"n1", "n2"} if tested is kind else set())


def test_a_trial_may_swap_names():
    config = SimpleNamespace(members=(), hold=None, is_held=lambda node: node == "n2", expected={})
    assert not results(config=config, n1=named("db", "web", *UNUSED), n2=named("web", "db", *UNUSED))


def test_the_golden_facts_are_readable():
    cell = msgspec.msgpack.decode((Path(__file__).parents[3] / "data/golden/audit_peers-1/facts.cell").read_bytes(), type=Cell)
    assert evidence_of(n1=[cell]).facts(PeerFacts) == {"n1": MAP_SETTINGS}


def test_a_proxmox_node_without_an_agent_is_a_warning_unless_an_unnamed_agent_may_run_on_it():
    cell = msgspec.msgpack.decode((Path(__file__).parents[3] / "data/golden/proxmox-1/members.cell").read_bytes(), type=Cell)
    assert evidence_of(n1=[cell]).facts(ProxmoxFacts) == {"n1": MEMBERS}
    for others, warned in (({}, ["pve9"]), ({"n2": []}, [])):
        evidence = evidence_of(SimpleNamespace(members={"n1", *others}), n1=[cell, sees()], **others)
        outcome = run_check(AGENTS, evidence, Acceptances({}))
        assert [node for item in outcome.warnings for node in item.places[0].nodes] == warned
        assert {node for places in outcome.not_checked.values() for node in places[0].nodes} == {"pve9", *others}


@pytest.mark.parametrize(
    ("line", "retries", "warns"), [("no_path_retry 60", "60", False), ("no_path_retry 60", "", True), ("failback immediate", "60", True)]
)
def test_the_retries_that_a_root_disk_keeps_are_not_compared(line, retries, warns):
    own = settings(f"multipaths {{\n multipath {{\n wwid {A}\n {line}\n }}\n}}\n")
    keeping = apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "new", kept_queueing={A: KeptQueueing(A, "root", "root", retries, "no")}), 1.0)
    warned = results(n1=[SOUND, settings()], n2=[SOUND, settings()], n3=[SOUND, own, keeping])
    assert warned == ({("map-settings-differ", "n3")} if warns else set())

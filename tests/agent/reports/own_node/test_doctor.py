"""The doctor's findings: each is provoked, reported with a hint, and cleared when its cause ends."""

import dataclasses
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from agent.base.settings.file import load_settings
from agent.cluster.view.connectivity import Connectivity, connectivity_cell
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, maintenance_value
from agent.cluster.view.queries import host_facts
from agent.cluster.view.queries.host_facts import LocalMultipathd
from agent.cluster.view.reported_cells import GivenCells
from agent.reports.own_node import doctor
from agent.reports.own_node.doctor import doctor_findings
from agent.reports.own_node.file_checks import check_files
from agent.reports.own_node.node_findings import persistent_findings
from apply.multipathd.topology import DaemonSnapshot, Topology
from apply.syntax.reader import EMPTY_CONF
from gossip.causal_stability import Stability
from gossip.engine import Engine
from gossip.peers.failure_detector import FailureDetector
from gossip.sync.actor_choice import Continuity
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.database.pending_calls import PendingCalls
from store.health.cells import ALERT_DESTINATION, MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, STORAGE, Cell
from store.replica.auth.members import MemberState, member_value
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.problems_of import current_diagnosis
from tests.support.nodes import make_settings
from tests.support.stand_ins import submit_edit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


def doctor_node(node: Any, settings: Any) -> Any:
    """Return an in-memory node with the attributes that the doctor reads."""
    return node.shown(
        settings=settings,
        host=SimpleNamespace(connectivity=Connectivity(), monitor_only=False, root=Path("/"), portals=SimpleNamespace(cached=lambda: None)),
        clock_skew=SimpleNamespace(offsets=dict),
        disk_calls=PendingCalls(settings.node.state_dir),
    )


@pytest.fixture
async def cluster(memory_cluster: Any) -> Any:
    """Return two nodes that can reach each other."""
    cluster = memory_cluster("n1", "n2")

    def all_online() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return all(n.engine.failure_detector.status(o) == "online" for n in cluster.nodes.values() for o in cluster.nodes if o != n.name)

    await until("both nodes are online", all_online)
    return cluster


@pytest.fixture
def first(cluster: Any, tmp_path: Any) -> Any:
    endpoint = cluster["n1"].engine.member.endpoint
    settings = make_settings(tmp_path, gossip={"advertise": endpoint})
    settings.node.state_dir.mkdir()
    return doctor_node(cluster["n1"], settings)


def problems(node: Any) -> list[dict[str, Any]]:
    """Return the local findings as the status document shows them."""
    return [each.problem_json() for each in current_diagnosis(node).local_findings]


def codes(findings: list[Finding]) -> list[str]:
    for finding in findings:
        assert finding.severity in Severity and "\n" not in finding.message + finding.hint
        assert finding.hint or finding.severity == "info", finding
    return [finding.code for finding in findings]


async def test_two_connected_nodes_have_no_findings(first: Any) -> None:
    assert doctor_findings(first) == [] and persistent_findings(first) == [] and problems(first) == []


async def test_the_flags_of_this_nodes_maps_are_findings(first: Any) -> None:
    first.runner.observe([Cell(MULTIPATH_MAP, "361", "healthy", (), {"flags": ["merged-luns"]})])
    assert codes(doctor_findings(first)) == ["merged-luns"]
    assert problems(first) == [], "the status shows it at the map"


async def test_the_daemons_table_is_cached_across_requests(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[DaemonSnapshot | None] = []
    monkeypatch.setattr(host_facts, "LocalMultipathd", lambda live: asked.append(live) or LocalMultipathd(live))
    live = DaemonSnapshot(1, EMPTY_CONF, Topology(()), {})
    first.view._last_snapshot.update(live)
    await first.writer.record({"defaults": {"no-path-retry": "5"}})
    assert problems(first) == problems(first) == [] and asked == [live]


async def test_a_node_in_maintenance_still_shows_its_own_problems(first: Any, cluster: Any) -> None:
    first.runner.observe([Cell(MULTIPATH_MAP, "361", "failed", ("no-paths",), {"health": "failed"})])
    await cluster["n1"].writer.record({MAINTENANCE_PREFIX + "n1": maintenance_value("new HBA", 0.0, None)})
    assert codes(doctor_findings(first)) == ["no-paths"] and current_diagnosis(first).findings == (), "the cluster diagnosis ignores it"


async def test_a_stopped_multipathd_is_a_finding(first: Any) -> None:
    fault = {"code": "daemon-down", "message": "nobody answers on the socket", "hint": "start it"}
    outcome = {"state": "failed", "errors": [fault], "notes": [{"code": "frozen", "message": "x", "hint": "y"}]}
    lun = Cell(MULTIPATH_MAP, "361", "failed", ("daemon-down",))
    first.runner.observe([Cell(MULTIPATH_APPLY, "config", "failed", ("daemon-down",), outcome), lun])
    assert codes(doctor_findings(first)) == ["daemon-down", "frozen"], "each fault once"


def patch_engine(monkeypatch: pytest.MonkeyPatch, name: str, value: Any) -> None:
    """Override a property of the engine."""
    monkeypatch.setattr(Engine, name, property(lambda _: value))


@pytest.mark.parametrize(
    ("attribute", "value", "code"),
    [
        ("name_taken", True, "name-taken"),
        ("member", None, "joining"),
        ("continuity", Continuity.CLONED, "cloned"),
        ("continuity", Continuity.RESTORED, "restored"),
        ("config_behind", True, "config-behind"),
        ("frozen", frozenset({"wwid/1"}), "frozen"),
        ("diverged", {"n2"}, "diverged"),
        ("snapshot_source", "n2", "catching-up"),
    ],
)
async def test_engine_conditions_are_findings(
    first: Any, monkeypatch: pytest.MonkeyPatch, attribute: str, value: object, code: str
) -> None:
    patch_engine(monkeypatch, attribute, value)
    assert codes(persistent_findings(first)) == [code] and code in codes(doctor_findings(first))
    assert [p["code"] for p in problems(first)] == [code], "it stands in the status"
    first.alarms.raise_alarm(Finding(code, "the same as an alarm"))
    assert [p["code"] for p in problems(first)] == [code], "and only once"
    assert codes(doctor_findings(first)).count(code) == 1


@pytest.mark.parametrize(("state", "code"), [(MemberState.LEFT, "left"), (MemberState.RETIRED, "retired")])
async def test_a_node_that_is_no_longer_a_member_is_a_finding(
    first: Any, monkeypatch: pytest.MonkeyPatch, state: MemberState, code: str
) -> None:
    patch_engine(monkeypatch, "member", msgspec.structs.replace(first.runner.engine.member, state=state))
    assert codes(doctor_findings(first)) == [code], "who else is there does not matter to it"


async def test_alarms_of_the_last_hour_are_findings(first: Any) -> None:
    first.alarms.raise_alarm(Finding("equivocation", "twice", "stop one"))
    assert codes(doctor_findings(first)) == ["equivocation"] == [p["code"] for p in problems(first)]


async def test_a_recovered_database_is_one_finding(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    patch_engine(monkeypatch, "continuity", Continuity.RESTORED)
    first.alarms.raise_alarm(Finding("restored", "its database is an older copy"))
    assert codes(doctor_findings(first)) == ["restored"] == [p["code"] for p in problems(first)]
    first.alarms.raise_alarm(Finding("database-lost", "the database is gone: a new one was made", "it goes on by itself"))
    assert codes(doctor_findings(first)) == ["database-lost"] == [p["code"] for p in problems(first)]
    patch_engine(monkeypatch, "member", msgspec.structs.replace(first.runner.engine.member, state=MemberState.LEFT))
    assert codes(doctor_findings(first)) == ["left"] == [p["code"] for p in problems(first)]


async def test_a_member_missing_from_the_registry_is_named(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = first.runner.engine
    ghost = msgspec.structs.replace(engine.member, name="n9", actor=b"9" * 16)
    identity = dataclasses.replace(engine.identity, restored=True, bootstrap=(engine.member, ghost))
    patch_engine(monkeypatch, "identity", identity)
    patch_engine(monkeypatch, "caught_up", False)
    assert "member-forgotten" not in codes(doctor_findings(first)), "a peer may still send its registration"
    patch_engine(monkeypatch, "caught_up", True)
    [finding] = [each for each in doctor_findings(first) if each.code == "member-forgotten"]
    assert "n9" in finding.message and "n1" not in finding.message and "apply --now" in finding.hint
    patch_engine(monkeypatch, "identity", dataclasses.replace(identity, bootstrap=(engine.member,)))
    assert "member-forgotten" not in codes(doctor_findings(first))


async def test_an_offline_member_is_named_with_the_time_it_went_offline(first: Any, cluster: Any) -> None:
    cluster.network.cut(cluster["n1"].key, cluster["n2"].key)

    def lost() -> bool:
        cluster["n1"].tick()
        return bool(cluster["n1"].engine.failure_detector.status("n2") == "offline")

    await until("it is lost", lost)
    [finding] = doctor_findings(first)
    assert finding.code == "not-connected" and finding.severity == "warning" and "n2 (offline)" in finding.message
    assert "for " in finding.message and "tcp://n2:7946" in finding.hint
    assert problems(first) == []
    await cluster["n1"].writer.record({MAINTENANCE_PREFIX + "n2": maintenance_value("", 0.0, None)})
    [finding] = doctor_findings(first)
    assert finding.severity == "info", "it is expected to be offline"


@pytest.mark.parametrize(
    ("unheard", "unreached", "what", "hint"),
    [
        (True, False, "n2 (online): the connection to n2 is open, but no message has arrived directly from it for ", "n2 can reach"),
        (False, True, "n2 (online): messages from n2 arrive, but this node cannot connect to it", "this node can reach tcp://n2:7946"),
        (True, True, "n2 (online): no connection in either direction for ", "tcp://n2:7946, and that n2 can reach this node's mesh port"),
    ],
)
async def test_the_direction_of_a_connection_failure_is_reported(first: Any, unheard: bool, unreached: bool, what: str, hint: str) -> None:
    first.host.connectivity = Connectivity(frozenset({"n2"} if unheard else ()), frozenset({"n2"} if unreached else ()))
    [finding] = doctor_findings(first)
    assert finding.code == "not-connected" and finding.message.startswith(what) and hint in finding.hint


async def test_one_way_partitions_and_flapping_are_named(first: Any, cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    first.host.connectivity = Connectivity(frozenset({"n2"}), frozenset())
    cluster["n2"].runner.observe([connectivity_cell(Connectivity(), 1.0)])

    def found() -> list[str]:
        for node in cluster.nodes.values():
            node.tick()
        return codes(doctor_findings(first))

    await until("both nodes have reported their connectivity", lambda: "reach" in found())
    assert found() == ["not-connected", "reach"]
    assert "n2 receives messages from n1, but n1 receives none from n2" in [finding.message for finding in doctor_findings(first)]
    monkeypatch.setattr(FailureDetector, "flapping", lambda *_: True)
    assert "flapping" in found()


async def test_members_that_block_compaction_are_named(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Engine, "stability", lambda _: Stability({}, ("n2",)))
    assert persistent_findings(first) == [], "nothing is reported while the log has room"
    bounds = {"unstable_edits": 10, "unstable_bytes": 10**9}
    monkeypatch.setattr("gossip.sync.quotas.limit", bounds.__getitem__)
    [finding] = persistent_findings(first)
    assert finding.code == "floor-blocked" and finding.severity == "warning" and "n2 " in finding.message and "20%" in finding.message
    assert "node retire n2" in finding.hint
    bounds["unstable_edits"] = 2
    assert persistent_findings(first)[0].severity == "error"
    bounds |= {"unstable_edits": 10**9, "unstable_bytes": 1}
    assert codes(persistent_findings(first)) == ["floor-blocked"], "bytes count as well"


async def test_clocks_that_are_off_are_only_mentioned(first: Any) -> None:
    first.clock_skew.offsets = lambda: {"n2": -7300.0, "n1": 5.0, "n9": 1e6}
    [finding] = doctor_findings(first)
    assert finding.code == "clock-skew" and finding.severity == "info" and "n2 is 2 h 1 min behind" in finding.message


async def test_low_disk_space_and_open_files_are_checked(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    usage = shutil.disk_usage("/")
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(free=10 * 2**20))
    assert codes(doctor_findings(first, (await check_files(first)).findings)) == ["disk-low"]
    monkeypatch.undo()
    monkeypatch.setattr("gossip.wire.sockets.resource.getrlimit", lambda _: (64, 64))
    assert codes(doctor_findings(first)) == ["file-limit"]


async def test_open_conflicts_are_counted(first: Any, cluster: Any) -> None:
    for node in cluster.nodes.values():
        await submit_edit(node.runner, {"defaults": {"polling-interval": node.name[1:]}})

    def conflict() -> bool:
        for node in cluster.nodes.values():
            node.tick()
        return bool(first.view.config.conflicts)

    await until("the conflict is here", conflict)
    assert codes(doctor_findings(first)) == ["conflicts"]


async def test_settings_that_contradict_the_registry(first: Any, cluster: Any) -> None:
    me = first.runner.engine.member
    loopback = msgspec.structs.replace(me, endpoint="tcp://127.0.0.1:7946")
    await cluster["n1"].writer.record({"member/n1": member_value(loopback)})
    found = {finding.code: finding for finding in doctor_findings(first)}
    assert {"endpoint-differs", "advertises-loopback"} <= found.keys()
    assert "n2" in found["advertises-loopback"].message and "gossip.advertise" in found["advertises-loopback"].hint


async def test_an_unsupported_feature_level_is_a_finding(first: Any, cluster: Any) -> None:
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    assert persistent_findings(first) == []
    await cluster["n1"].writer.record({LEVEL_KEY: level_value(MAX_LEVEL + 2)})
    [finding] = persistent_findings(first)
    assert finding.code == "level-above" and f"level {MAX_LEVEL + 2}" in finding.message and finding.severity == "error"


async def test_the_worst_comes_first(first: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    first.clock_skew.offsets = lambda: {"n2": 1e6}
    first.alarms.raise_alarm(Finding("edits-void", "void", "versions"))
    patch_engine(monkeypatch, "config_behind", True)
    assert [finding.severity for finding in doctor_findings(first)] == ["error", "warning", "info"]


async def test_a_problem_of_a_shared_storage_is_a_finding_on_this_node_too(first: Any, cluster: Any) -> None:
    await cluster["n1"].writer.record(
        {"storage/vm": {"type": "lvm", "vgname": "vg"}, "storage/other": {"type": "lvm", "vgname": "b", "nodes": "n2"}}
    )
    group = {"type": "lvm", "vg": "vg"}
    cluster["n1"].runner.observe([Cell(STORAGE, "vm", "healthy", (), group | {"size_bytes": 1})])
    cluster["n2"].runner.observe([Cell(STORAGE, name, "missing", ("lvm-ignores-map",), group | {"vg": name}) for name in ("vm", "other")])
    await until("n2's word is there", lambda: "n2" in cluster["n1"].view.matrix.rows(STORAGE).get("vm", SimpleNamespace(nodes=())).nodes)
    [found] = [each for each in doctor_findings(first) if each.code == "lvm-ignores-map"]
    assert (found.ids, found.nodes) == (("vm",), ("n2",))


async def test_only_blocked_directories_that_this_node_uses_are_reported(first: Any, cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def messages() -> str:
        return "".join(item.message for item in (await check_files(first)).findings if item.code == "directory-blocked")

    monkeypatch.setattr("apply.host.sandbox._is_blocked", lambda _root, _name: True)
    target = {"type": "iscsi", "target": "iqn.2001-05.com.example:a", "portals": "10.0.1.10:3260"}
    await cluster["n1"].writer.record({"storage/array": target, "storage/other": {"type": "lvm", "vgname": "b", "nodes": "n2"}})
    assert await messages() == ""
    await cluster["n1"].writer.record({"storage/array": target | {"login": "yes"}})
    assert "write to /etc/iscsi, /var/lib/iscsi, /run/lock, probably" in await messages()
    await cluster["n1"].writer.record({"storage/vm": {"type": "lvm", "vgname": "vg"}})
    assert "/etc/lvm, /run/lvm" in await messages() and (await messages()).count("/run/lock") == 1
    first.host.monitor_only = True
    first.host.written_files = list
    assert await messages() == ""


async def test_advice_on_alert_destinations_and_changed_settings(cluster: Any, tmp_path: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "settings.toml"
    file.write_text("")
    monkeypatch.setattr("agent.reports.own_node.file_checks._check_free_space", lambda _: ())
    node = doctor_node(cluster["n1"], load_settings(file))

    async def advice(**kinds: list[str]) -> str:
        cells = {name: [Cell(kind, "node", "healthy") for kind in kinds[name]] for name in kinds}
        monkeypatch.setattr(node.view, "entries", GivenCells(cells).entries)
        return "\n".join(item.message for item in doctor.recommendations(node, (await check_files(node)).recommendations))

    silent, sender = [NODE_FACTS], [NODE_FACTS, ALERT_DESTINATION]
    assert await advice(n1=silent, n2=silent) == "no node has an alert destination"
    assert (await advice(n1=silent, n2=sender)).startswith("only n2 has")
    assert await advice(n1=sender, n2=sender) == await advice(n1=sender) == ""
    file.write_text("# a comment")
    assert await advice() == ""
    file.write_text('[multipath]\nmode = "monitor"')
    assert await advice() == f"{file} has changed since the agent started"
    file.write_text("[")
    assert "would not start" in await advice()

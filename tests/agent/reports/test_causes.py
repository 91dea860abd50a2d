"""One cause instead of many symptoms in the status, the check, alerts, events and metrics, and the maintenance of a part."""

import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.cli.screens.status import SCREEN_LINES
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.diagnosis.symptoms import Blame, explain_rows
from agent.cluster.events.cause_events import SETTLE_SECONDS, CauseEvents
from agent.cluster.events.matrix_events import MatrixEvents
from agent.cluster.san.faults.remainder import RemainingPaths
from agent.cluster.view.connectivity import Connectivity
from agent.edits.san_maintenance import set_part_maintenance
from agent.reports.check import check_document
from agent.reports.own_node.doctor import doctor_findings
from agent.reports.san.ok_to_stop import StopRequest, ok_to_stop_json
from apply.cells.multipath_map import no_paths
from apply.health.path_history import PathHistory, record_poll
from store.codes.maps import BELOW_EXPECTED, FLAPPING, IO_HANGS, PATH_FAILED, PATH_SLOW
from store.codes.storages import PROXMOX_LUN_DEGRADED, SESSION_MISSING
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, PROXMOX_STORAGES, STORAGE, Cell
from store.health.matrix import Freshness, RowInputs
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.agent.problems_of import alert_collector
from tests.agent.reports import reported_san
from tests.agent.reports.reported_san import A0, A1, B0, B1, LUNS, NODES, PORTS, IsDown, San, lun_cell, path, ports
from tests.support.nodes import make_settings
from tests.support.stand_ins import submit_edit

pytestmark = pytest.mark.anyio


async def test_a_dead_array_port_is_named_once_and_the_json_keeps_the_symptoms(san: San) -> None:
    assert san.n1.status()["causes"] == []
    await san.report(ports(A0))
    status = san.n1.status()
    [cause], (named, symptom) = status["causes"], status["findings"]
    assert (cause["paths"], cause["luns"], cause["nodes"], cause["paths_left"]) == (36, 12, 3, 3)
    assert [entry["guests"]["running"][0]["id"] for entry in cause["affects"]] == [101, 102, 103]
    assert named["code"] == "common-cause" and A0 in named["message"]
    assert (symptom["code"], symptom["cause"], len(symptom["ids"])) == (PATH_FAILED, cause["id"], 12)
    screen = san.screen()
    assert "All 36 paths" in screen and "VM 101 (db)" in screen and len(screen.splitlines()) <= SCREEN_LINES
    assert "a path has failed" not in screen and "failed path on" not in screen
    check = await san.check()
    assert check.status == "WARNING" and check.summary.startswith("All 36 paths") and "VM 101 (db)" in check.summary
    assert (check.values["warnings"], check.values["luns_degraded"], check.values["paths_min"]) == (1, 12, 3)
    assert [line[-4:] for line in await san.metrics("port_paths_down") if A0 in line] == ["12.0"]
    assert [line[-3:] for line in await san.metrics("lun_explained")] == ["1.0"] * 12


async def test_the_doctor_lists_the_causes_that_affect_its_node(san: San, tmp_path: Any) -> None:
    settings = make_settings(tmp_path, gossip={"advertise": san.n1.engine.member.endpoint})
    settings.node.state_dir.mkdir()
    node = san.n1.shown(
        settings=settings,
        host=SimpleNamespace(connectivity=Connectivity(), monitor_only=False, root=Path("/")),
        clock_skew=SimpleNamespace(offsets=dict),
    )
    await san.report(ports(A0))
    cause, symptom, *_ = doctor_findings(node)
    assert (cause.code, symptom.code) == ("common-cause", PATH_FAILED) and "All 36 paths" in cause.message and cause.hint
    await san.report(lambda name, _, port: (name, port) == ("n2", A0))
    assert "common-cause" not in {problem.code for problem in doctor_findings(node)}
    await san.report(lambda _node, wwid, _port: wwid == LUNS[0])
    assert f"lun:{LUNS[0]}" in {problem.cause for problem in doctor_findings(node)}
    dead = lun_cell("n1", "unused", ports(*PORTS))
    san.extra["n1"] = [Cell(dead.kind, dead.id, "unexpected", dead.reasons, {**dead.detail, "health": "failed", "used_by": []})]
    await san.report(ports())
    assert [(item["cause"], item["severity"]) for item in san.n1.status()["findings"]] == [("lun:unused", "info")]
    assert not any(problem.cause for problem in doctor_findings(node)) and (await san.check()).status == "OK"


async def test_a_lun_without_paths_comes_first_and_another_fault_is_not_folded(san: San) -> None:
    await san.report(lambda node, wwid, port: port == A0 or (node, wwid) == ("n2", LUNS[0]) or (node, wwid, port) == ("n3", LUNS[1], B1))
    screen, check, [alert] = san.screen(), await san.check(), await san.alerts(10)
    assert screen.index("has no path on n2") < screen.index("All 36 paths") < screen.index(f"{LUNS[1]} on n3: a path has failed")
    assert check.status == "CRITICAL" and check.summary.startswith(f"LUN {LUNS[0]} has no path on n2") and "All 36 paths" in check.summary
    assert alert["subject"].partition(". ")[2].startswith(f"LUN {LUNS[0]} has no path on n2")
    assert alert["text"].index("all-paths-failed") < alert["text"].index("All 36 paths") and LUNS[5] not in alert["text"]


async def test_an_outage_that_is_still_forming_sends_one_alert_without_delay(san: San) -> None:
    await san.report(lambda node, wwid, port: (node, wwid, port) == ("n2", LUNS[0], A0))
    assert len(await san.alerts(3)) == 1
    await san.report(ports(A0))
    assert await san.alerts(300) == []
    await san.report(ports())
    assert [alert["kind"] for alert in await san.alerts(300)] == ["resolved"]


@pytest.mark.parametrize(("first", "seconds"), [(A0, 100), (B1, 3)])
async def test_an_old_or_unrelated_alert_does_not_cover_an_outage(san: San, first: str, seconds: int) -> None:
    def lone(node: str, wwid: str, port: str) -> bool:
        return (node, wwid, port) == ("n2", LUNS[0], first)

    await san.report(lone)
    assert len(await san.alerts(seconds)) == 1
    await san.report(lambda *where: lone(*where) or where[2] == A0)
    [alert] = await san.alerts(300)
    assert "36 paths down (3600a00 and 11 more)" in alert["subject"] and len(alert["luns"]) == 36


async def test_a_second_cause_sends_another_alert(san: San) -> None:
    await san.report(ports(A0))
    assert len(await san.alerts(3)) == 1
    await san.report(ports(A0, B1))
    [alert] = await san.alerts(300)
    assert len(alert["causes"]) == 2
    assert all(cause["hint"] == ". ".join(step["text"] for step in cause["steps"]) for cause in alert["causes"])


async def test_maintenance_silences_only_what_the_part_explains(san: San) -> None:
    await san.maintain(A0)
    for is_down, recovering in ((lambda _, wwid, port: (wwid, port) == (LUNS[0], A0), False), (ports(A0), False), (ports(), True)):
        await san.report(is_down, recovering)
        assert await san.alerts(100) == [] and (await san.check()).status == "OK"
        assert {line[-3:] for line in await san.metrics("lun_status")} == {"0.0"}
    await san.report(lambda node, wwid, port: port == A0 or (node, wwid, port) == ("n3", LUNS[1], B1))
    [alert] = await san.alerts(100)
    assert [(lun["wwid"], lun["node"]) for lun in alert["luns"]] == [(LUNS[1], "n3")] and (await san.check()).status == "WARNING"


async def test_the_maintenance_of_a_fabric_does_not_silence_a_port_that_is_labelled_as_another(san: San) -> None:
    await san.n1.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await san.n1.writer.record({f"san/label/fc:{A0}": {"fabric": "A"}, f"san/label/fc:{A1}": {"fabric": "B"}})  # one host port reaches both
    await san.maintain("A")
    await san.report(ports(A0))
    assert (await san.check()).status == "OK"
    await san.report(ports(A1))
    assert (await san.check()).status == "WARNING" and len(await san.alerts(100)) == 1


async def test_a_problem_that_changes_no_path_is_reported_during_maintenance(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    await san.maintain(A0)
    await san.report(ports(A0))
    assert (await san.check()).status == "OK"

    def expecting_six(*arguments: Any, original: Callable[..., Cell] = lun_cell) -> Cell:
        cell = original(*arguments)
        detail = {**cell.detail, "paths": {**cell.detail["paths"], "expected": 6}}
        return Cell(cell.kind, cell.id, cell.state, (*cell.reasons, BELOW_EXPECTED), detail)

    monkeypatch.setattr(reported_san, "lun_cell", expecting_six)
    await san.report(ports(A0))
    assert (await san.check()).status == "WARNING"


async def test_a_lun_without_any_path_alerts_during_maintenance(san: San) -> None:
    for port in PORTS:
        await san.maintain(port)
    await san.report(ports(*PORTS))
    assert [alert["severity"] for alert in await san.alerts(100)] == ["error"] and (await san.check()).status == "CRITICAL"


async def test_maintenance_ends_by_command_or_by_itself(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    await san.report(ports(A0))
    await san.maintain(A0)
    await san.maintain(A0, on=False)
    assert (await san.check()).status == "WARNING"
    await san.maintain(A0, expires=3600)
    assert (await san.check()).status == "OK" and "planned maintenance" in " ".join(san.screen().split())
    monkeypatch.setattr("agent.cluster.view.cluster_view.time", SimpleNamespace(time=lambda: time.time() + 3601))
    assert (await san.check()).status == "WARNING" and len(await san.alerts(100)) == 1
    with pytest.raises(UsageError):
        await san.maintain("no-such-port")


async def test_failures_during_maintenance_are_not_flapping(san: San) -> None:
    await san.maintain(A0)
    planned, history = san.n1.view.san_outages.planned_paths("n1", [lun_cell("n1", LUNS[0], ports())]), PathHistory()
    for now, state in enumerate(["active", "failed"] * 4):
        history = record_poll(history, {path("n1", A0): state, path("n1", B1): state}, now, planned=planned)
    assert list(history.flapping_until) == [path("n1", B1)]


async def test_a_cause_has_one_event_at_each_end_and_marks_the_events_of_its_luns(san: San) -> None:
    view, causes = san.n1.view, CauseEvents()
    matrix = MatrixEvents(view, causes.group_by_cause)
    view.matrix.track_row_changes()

    def events(now: float) -> tuple[list[tuple[str, int]], set[bool]]:
        own, drafts = causes.update(view.outages(), view.san_outages.unknown_links(), now), matrix.collect(now)[0]
        marks = {"cause" in draft.fields for listed in drafts.values() for draft in listed}
        return [(kind, draft.fields["paths"]) for kind, draft in own], marks

    await san.report(lambda node, _, port: (node, port) == ("n2", A0))
    assert events(0) == ([], {True})
    await san.report(ports(A0))
    assert events(1) == ([], {True})
    assert events(1 + SETTLE_SECONDS) == ([("cause-began", 36)], set())
    await san.report(lambda node, wwid, port: port == A0 or (node, wwid) == ("n2", LUNS[0]))
    assert events(10) == ([], {False})
    await san.report(lambda node, _, port: (node, port) == ("n1", A0))
    assert events(20)[0] == []
    await san.report(ports())
    assert events(30) == ([("cause-ended", 36)], {True})
    assert not causes.pending
    for now, down, expected in ((100, [A0], ("cause-began", 36)), (110, [A0, A1], ("cause-changed", 72))):
        await san.report(ports(*down))
        assert (events(now)[0], events(now + SETTLE_SECONDS)[0]) == ([], [expected])


async def test_the_maintenance_of_a_portal_explains_only_its_own_missing_session(memory_cluster: Any) -> None:
    node = memory_cluster("n1")["n1"]
    listed = [{"id": f"iscsi:10.0.{net}.9>10.0.{net}.1:3260,1,iqn.a", "class": cls} for net, cls in ((1, "failed"), (2, "active"))]
    lun = Cell(MULTIPATH_MAP, LUNS[0], "degraded", (PATH_FAILED,), {"paths": {**no_paths(), "usable": 1}, "path_list": listed})
    node.runner.observe([lun])
    await node.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await submit_edit(node.runner, {"storage/net": {"type": "iscsi", "portal": "10.0.1.1", "target": "iqn.2026-01.example:a"}})
    await set_part_maintenance(node.view, node.writer, "10.0.1.1", on=True)
    for missing, silenced in (("10.0.1.1:3260", True), ("10.0.2.1:3260", False)):
        node.runner.observe(
            [lun, Cell(STORAGE, "net", "degraded", (SESSION_MISSING,), {"sessions": 1, "expected": 2, "missing": [missing]})]
        )
        codes = {problem.finding.code for problem in (await alert_collector(node.shown()).collect()).problems}
        assert (SESSION_MISSING not in codes) == silenced and PATH_FAILED not in codes


async def test_slow_paths_are_folded_under_their_port(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    def slow_cell(node: str, wwid: str, *_: object, build: Callable[..., Cell] = lun_cell) -> Cell:
        detail = {**build(node, wwid, ports()).detail, "slow_paths": [path(node, A0)]}
        return Cell(MULTIPATH_MAP, wwid, "degraded", (PATH_SLOW,), detail)

    monkeypatch.setattr(reported_san, "lun_cell", slow_cell)
    await san.report(ports())
    (cause,) = san.n1.status()["causes"]
    assert (cause["kind"], cause["paths"], cause["parts"][0]) == ("sick", 36, f"fc:{A0}")
    assert "are slow or have errors (12 LUNs, 3 nodes)" in san.screen() and "much slower" not in san.screen()
    check = await san.check()
    assert check.status == "WARNING" and "slow or have errors" in check.summary
    (alert,) = await san.alerts(120)
    assert "slow or have errors" in alert["subject"]
    assert len(await san.metrics("cause_paths_sick")) == 1 and await san.metrics("cause_paths_left") == []


async def test_losses_are_sorted_by_node_and_name_and_list_their_guests(san: San) -> None:
    await san.report(ports(A0, A1, B0))
    losses = (await ok_to_stop_json(san.n1.shown(), StopRequest([B1])))["would_lose"]
    listed = [(loss["node"], loss["name"], loss["guests"]["running"][0]["id"]) for loss in losses]
    assert listed == [(node, wwid, 100 + int(node[1])) for node in NODES for wwid in LUNS]


def test_luns_with_their_own_iscsi_targets_are_explained_by_their_own_paths() -> None:
    def path_of(wwid: str, port: int) -> str:
        return f"iscsi:10.0.{port}.1>10.0.{port}.9:3260,1,iqn.2001-05.com.example:{wwid}"

    cells = {}
    for wwid in "ab":
        detail = {"path_list": [{"id": path_of(wwid, 0), "class": "active"}], "missing_paths": [path_of(wwid, 1)]}
        cells[wwid] = Cell(MULTIPATH_MAP, wwid, "degraded", ("path-lost",), detail)
    rows = {row.id: row for row in diagnosed_rows(MULTIPATH_MAP, RowInputs({"n1": cells}, {"n1": Freshness.FRESH}), {})}
    explained = explain_rows({MULTIPATH_MAP: rows}, lambda *_: Blame("port"), lambda *_: Blame())
    assert [dict(explained["n1"][wwid].causes) for wwid in "ab"] == [{path_of(wwid, 1): "port"} for wwid in "ab"]


def flap(monkeypatch: pytest.MonkeyPatch, flaps: IsDown) -> None:
    """Mark these paths as flapping in the next reports."""

    def flapping_cell(node: str, wwid: str, *arguments: Any, build: Callable[..., Cell] = lun_cell) -> Cell:
        cell, paths = build(node, wwid, *arguments), [path(node, port) for port in PORTS if flaps(node, wwid, port)]
        return Cell(cell.kind, wwid, "degraded", (*cell.reasons, FLAPPING), {**cell.detail, "flapping_paths": paths}) if paths else cell

    monkeypatch.setattr(reported_san, "lun_cell", flapping_cell)


async def test_a_flapping_port_is_one_cause_whether_it_is_up_or_down(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    flap(monkeypatch, ports(A0))
    phases = {"flapping": ports(), "failing": lambda _, wwid, port: port == A0 and wwid in LUNS[:6], "down": ports(A0)}
    for kind, is_down in phases.items():
        await san.report(is_down)
        status = san.n1.status()
        assert [(cause["id"], cause["kind"], cause["flapping"]) for cause in status["causes"]] == [(f"fc:{A0}", kind, True)]
        assert {finding.get("cause") for finding in status["findings"]} == {f"fc:{A0}"}
        [alert] = await san.alerts(100)
        assert [text.count("flapping") for text in (alert["text"], (await san.check()).summary)] == [1, 1]
        assert len(await san.metrics("cause_paths_sick")) == 1
    await san.maintain(A0)
    assert (await san.check()).status == "WARNING", "maintenance does not explain the earlier failures"


@pytest.mark.parametrize(
    ("is_down", "flaps", "kinds"),
    [
        (lambda _node, wwid, _port: wwid == LUNS[0], ports(), ["lun"]),
        (lambda node, *_: node == "n2", ports(), ["down"]),
        (ports(A0), ports(B1), ["down", "flapping"]),
    ],
)
async def test_a_cause_that_explains_no_warning_is_shown_too(
    san: San, monkeypatch: pytest.MonkeyPatch, is_down: IsDown, flaps: IsDown, kinds: list[str]
) -> None:
    flap(monkeypatch, flaps)
    await san.report(is_down)
    causes, [alert] = san.n1.status()["causes"], await san.alerts(100)
    assert [cause["kind"] for cause in causes] == kinds
    problems = san.n1.status()["problems"]
    assert [problem["cause"] for problem in problems] == [cause["id"] for cause in causes]
    for text in (" ".join(san.screen().split()), (await san.check()).summary, alert["text"]):
        assert all(problem["message"].removesuffix(".") in text for problem in problems) and "Check the fabric" not in text


async def test_the_hint_for_a_failed_path_depends_on_the_other_luns_of_its_link(san: San) -> None:
    await san.report(lambda node, wwid, port: (node, port) == ("n1", A0) or (node, wwid, port) == ("n2", LUNS[0], B1))
    hints = {finding["nodes"][0]: finding["hint"] for finding in san.n1.status()["findings"] if finding["code"] == PATH_FAILED}
    assert "reports as the cause" in hints["n1"] and "mapping on the array" in hints["n2"]
    assert A0 not in (await check_document(san.n1.shown(), lun=None, on="n2", storage=None, per_lun=False))["summary"]


async def test_people_read_the_label_of_a_path_and_scripts_its_identity(san: San, monkeypatch: pytest.MonkeyPatch) -> None:
    def lone(*where: str) -> bool:
        return where == ("n2", LUNS[0], A0)

    await san.n1.writer.record({LEVEL_KEY: level_value(MAX_LEVEL)})
    await san.n1.writer.record({f"san/label/fc:{A0}": {"name": "CT0.FC0"}, "san/label/fc:2100000e1e000201": {"name": "n2-hba0"}})
    san.n1.status()
    san.n1.view.matrix.track_row_changes()
    flap(monkeypatch, lone)
    await san.report(lone)
    [event] = MatrixEvents(san.n1.view, CauseEvents().group_by_cause).collect(0)[0]["path-failed"]
    [alert] = await san.alerts(10)
    for text in (san.screen(), (await san.check()).summary, alert["text"], event.message):
        assert "n2-hba0 > CT0.FC0" in text and A0 not in text
    assert list(alert["luns"][0]["gone"]) == event.fields["paths"] == [path("n2", A0)]


async def test_the_end_of_queueing_is_reported_with_its_guests(san: San) -> None:
    dead = lun_cell("n1", "3600b", ports(*PORTS))
    for flags, fails in (([IO_HANGS], False), ([], True)):
        san.extra["n1"] = [Cell(dead.kind, dead.id, dead.state, dead.reasons, {**dead.detail, "flags": flags})]
        await san.report(ports())
        [alert] = await san.alerts(10)
        assert ("I/O to 3600b on n1 now fails: affects VM 101 (db)" in alert["text"]) == fails


@pytest.mark.parametrize("other_fault", [False, True])
async def test_a_proxmox_storage_is_a_symptom_only_if_all_its_luns_are(san: San, other_fault: bool) -> None:
    storages = {"storages": {"proxmox:vms": {"type": "lvm", "luns": LUNS[:2]}}}
    degraded = Cell(STORAGE, "proxmox:vms", "degraded", (PROXMOX_LUN_DEGRADED,), {"type": "lvm", "luns": LUNS[:2]})
    san.extra["n1"] = [degraded, Cell(PROXMOX_STORAGES, "storages", "healthy", (), storages)]
    await san.maintain(A0)
    await san.report(lambda node, wwid, port: port == A0 or (other_fault and (node, wwid, port) == ("n1", LUNS[1], B1)))
    [problem] = [item for item in san.n1.status()["findings"] if item["code"] == PROXMOX_LUN_DEGRADED]
    check, alerts = await san.check(), await san.alerts(100)
    assert ("cause" not in problem, check.status != "OK", any("vms" in alert["text"] for alert in alerts)) == (other_fault,) * 3


async def test_a_maintenance_is_not_planned_if_it_takes_the_last_path_of_a_lun(san: San) -> None:
    stopped = [port for port in PORTS if port != B1]
    for port in stopped:
        await san.maintain(port)
    await san.report(ports(*stopped))
    assert {cause["maintenance"] for cause in san.n1.status()["causes"]} == {True}
    await san.report(lambda node, wwid, port: port in stopped or (node, wwid) == ("n2", LUNS[0]))
    assert {cause["maintenance"] for cause in san.n1.status()["causes"]} == {False}


async def test_a_part_whose_outages_belong_to_another_fault_exports_no_paths_left(san, monkeypatch) -> None:
    await san.report(ports(A0))
    assert len(await san.metrics("cause_paths_left")) == 1
    monkeypatch.setattr(RemainingPaths, "is_charged_to_others", True)  # test_overlaps.py shows when that is so.
    assert len(await san.metrics("cause_paths")) == 1 and await san.metrics("cause_paths_left") == []

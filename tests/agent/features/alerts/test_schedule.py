"""The alert schedule of three nodes in virtual time: which node sends which alert, and when."""

import re
from pathlib import Path

import msgspec
import pytest

from agent.features.alerts.delivery_state import DeliveryReport, SentAlert, decode_sent
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import AlertKind, DueAlert, Schedule
from agent.features.alerts.short_message import short_body
from scripts.golden.alerts import alert_files
from store.codes.finding import Subject, finding
from store.codes.guests import GUEST_RUNNING_TWICE
from store.codes.host import DAEMON_DOWN, WRITE_FAILED
from store.codes.maps import (
    ALL_PATHS_FAILED,
    FLAPPING,
    LUN_SHRUNK,
    NAMESPACE_LOST,
    REPORTER_OFFLINE,
    SINGLE_PATH,
    STANDBY_ONLY,
)
from store.codes.mounts import MOUNT_OUTDATED, MOUNTED_TWICE
from store.health.detail import read_detail
from store.limits import limit
from tests.agent.features.alerts.schedules import NAMES, World, lun


@pytest.fixture
def world() -> World:
    found = World()
    assert found.run(40) == []
    return found


def test_a_problem_is_followed_by_a_change_a_reminder_and_a_resolution(world: World) -> None:
    assert world.run(10, lun("a")) == [(2, "n1", "problem")]
    assert world.run(10, lun("a"), lun("b")) == []
    assert world.run(400, lun("a"), lun("b"), lun("c")) == [(102, "n1", "change")]
    assert world.run(90_000, lun("a"), lun("b"), lun("c"), step=300) == [(86_400, "n1", "reminder")]
    assert "Next step: " in world.last["text"]
    assert world.run(200_000, step=1000) == [(0, "n1", "resolved")]


def test_one_more_lost_path_is_a_change_and_a_fault_after_the_resolution_is_a_new_problem(world: World) -> None:
    world.run(200, lun("a", 3))
    assert world.run(200, lun("a", 2)) == [(2, "n1", "change")]
    assert world.run(5) + world.run(5, lun("a")) == [(0, "n1", "resolved"), (2, "n1", "problem")]


def test_a_problem_that_passed_between_two_messages_is_reported(world: World) -> None:
    world.run(10, lun("a"))
    world.run(1, lun("a", 0, code=ALL_PATHS_FAILED))
    assert world.run(400, lun("a")) == [(111, "n1", "change")]
    assert [each["code"] for each in world.last["passed"]] == [ALL_PATHS_FAILED]


@pytest.mark.parametrize(("healthy_seconds", "cleared"), [(0, []), (1, [ALL_PATHS_FAILED])])
def test_an_outage_is_cleared_only_if_it_ended_before_its_node_fell_silent(world: World, healthy_seconds: int, cleared: list[str]) -> None:
    other = lun("b", node="n2")
    world.run(10, other)
    assert world.run(1, other, lun("a", 0, code=ALL_PATHS_FAILED)) + world.run(healthy_seconds, other) == []
    world.sides = [("n1", "n2")]
    assert len(world.run(400, other)) == 1
    assert [finding["code"] for finding in world.last["passed"]] == cleared


def test_state_changes_of_a_flapping_lun_send_no_alert(world: World) -> None:
    world.run(200, lun("a"), lun("a", code=FLAPPING))
    assert world.run(200, lun("a", 2, code=FLAPPING)) == []


def test_no_resolution_is_sent_until_the_cluster_is_known_to_be_healthy(world: World) -> None:
    world.run(200, lun("a"))
    world.healthy = False
    assert world.run(200) == []


def test_the_next_node_takes_over_after_a_failed_attempt_and_stays_the_sender(world: World) -> None:
    world.broken = {"n1"}
    assert world.run(200, lun("a")) == [(2, "n1", "failed"), (3, "n2", "problem")]
    assert world.run(200) == [(0, "n2", "resolved")]


def test_nodes_retry_in_rotation_when_all_fail_and_no_alert_is_lost(world: World) -> None:
    world.broken = set(NAMES)
    assert [each[:2] for each in world.run(60, lun("a"))] == [(2, "n1"), (3, "n2"), (4, "n3"), (35, "n1")]
    world.broken = set()
    assert world.run(300) == [(6, "n2", "resolved")] and world.last["passed"]


@pytest.mark.parametrize("name", ["n1", "n3"])
def test_a_quick_restart_raises_ends_and_repeats_nothing(world: World, name: str) -> None:
    faults = (lun("a"), AlertFinding(finding(WRITE_FAILED, nodes=[name])))
    world.run(200, *faults)
    world.sides = [tuple(each for each in NAMES if each != name)]
    assert world.run(25, *faults) == []
    world.sides, world.nodes[name] = [NAMES], (ProblemTracker(30), Schedule(name, 120, 86_400))
    assert world.run(10, faults[0]) + world.run(300, *faults) == []


def test_problems_caused_by_a_restart_have_a_grace_time_but_a_failed_path_has_none(world: World) -> None:
    stopped, unwritten = AlertFinding(finding(DAEMON_DOWN, nodes=["n2"])), AlertFinding(finding(WRITE_FAILED, nodes=["n2"]))
    assert world.run(20, stopped) + world.run(5) + world.run(40, stopped) == [(32, "n1", "problem")]
    assert World().run(40, unwritten) == [(32, "n1", "problem")]
    assert World().run(40, lun("a")) == [(2, "n1", "problem")]


def test_each_side_of_a_partition_sends_once(world: World) -> None:
    world.sides = [("n1", "n2"), ("n3",)]
    world.run(3)
    world.sides = [("n1",), ("n2",), ("n3",)]
    assert world.run(600) == [(29, name, "problem") for name in NAMES]
    assert "n3 cannot reach n1, n2" in world.last["text"]
    world.sides = [NAMES]
    assert [each[1:] for each in world.run(600)] == [("n1", "resolved")]


def test_luns_with_the_fewest_usable_paths_come_first_and_the_message_is_bounded(world: World) -> None:
    many = [lun(f"a{number}", 3, f"{number:063}") for number in range(600)]
    assert len(world.run(600, *many, lun("y", 2), lun("z\nBcc: x", 1), step=200)) == 1
    assert [each["usable"] for each in world.last["luns"][:3]] == [1, 2, 3] and world.last["more_luns"] == 552
    assert re.search(r"WARNING: .+: a path has failed \(\+600\)$", world.last["subject"])
    assert len(msgspec.msgpack.encode(world.nodes["n1"][1].report)) < limit("cell_bytes")


def test_a_malformed_report_is_read_as_nothing_sent() -> None:
    assert read_detail({"sent": {"number": 2**64 - 1, "at": "x", "marks": {"a": 1}}, "failed": -1}, DeliveryReport) == DeliveryReport()
    assert decode_sent(b"\xff") == decode_sent(b"[]") == SentAlert()


def test_the_released_format_is_read_and_hashed_the_same() -> None:
    golden, made = Path(__file__).parents[3] / "data/golden/alerts-1", dict(alert_files())
    sent = decode_sent((golden / "record.json").read_bytes())
    assert sent.number == 7 and sent == decode_sent(made["record.json"])
    assert read_detail(msgspec.json.decode((golden / "report.json").read_bytes()), DeliveryReport) == DeliveryReport(sent, 2)


def test_the_end_of_a_partition_is_one_message_though_reports_come_before_their_nodes_count(world: World) -> None:
    world.sides, fault = [("n1",), ("n2", "n3")], lun("a", node="n1")
    world.run(600, fault, lun("b"))
    world.nodes["n1"][1].merge_sent(world.nodes["n2"][1].report.sent, 480, world.now)
    assert world.run(2, fault, lun("b")) == []
    world.sides = [NAMES]
    assert world.run(600, fault, lun("b")) == [(30, "n1", "change")]


# -- sequences of problems ---------------------------------------------------------------------------------------------


def down(name: str = "a", node: str = "n3") -> AlertFinding:
    return lun(name, 0, node, ALL_PATHS_FAILED)


def flapping(usable: int) -> list[AlertFinding]:
    return [lun("a", usable, code=FLAPPING), *([lun("a", usable)] if usable < 4 else [])]


def paths(world: World) -> list[tuple[str, int]]:
    return [(each["node"], each["usable"]) for each in world.last["luns"]]


def test_a_flapping_lun_that_gets_worse_is_reported(world: World) -> None:
    world.run(10, *flapping(3))
    assert world.run(200, *flapping(1)) == [(112, "n1", "change")]
    assert paths(world) == [("n3", 1)] and "One path left" in world.last["subject"]


@pytest.mark.slow
@pytest.mark.parametrize(("failed_for", "up_for"), [(60, 60), (3, 100), (1, 20)])
def test_a_path_that_keeps_flapping_is_not_reported_again_and_again(world: World, failed_for: int, up_for: int) -> None:
    world.run(10, *flapping(4))
    sent = [each for _ in range(15) for each in world.run(failed_for, *flapping(3)) + world.run(up_for, *flapping(4))]
    assert 1 <= len(sent) <= 2


def test_a_flapping_lun_that_stays_better_is_reported_in_the_end(world: World) -> None:
    world.run(200, *flapping(1))
    assert world.run(1000, *flapping(3), step=10) == [(600, "n1", "change")] and paths(world) == [("n3", 3)]


def test_another_failed_path_in_place_of_the_reported_one_is_reported(world: World) -> None:
    world.run(200, lun("a", 3))
    assert len(world.run(200, lun("a")._replace(paths=PathSummary(3, 4, ("fc:3>4",))))) == 1 and world.last["luns"][0]["gone"] == (
        "fc:3>4",
    )


def test_a_short_loss_of_one_more_path_is_reported(world: World) -> None:
    world.run(10, lun("a", 3))
    assert len(world.run(10, lun("a", 2)) + world.run(400, lun("a", 3))) == 1
    assert "a on n3: only 2 of 4 paths were usable" in world.last["text"]


def test_an_error_does_not_wait_for_the_gathering_time(world: World) -> None:
    world.run(3, lun("a"))
    assert world.run(3, down()) == [(2, "n1", "change")] and world.last["severity"] == "error"
    assert world.run(20, down(), down("b")) == [(9, "n1", "change")]


def test_a_fault_on_all_nodes_is_not_blamed_on_the_first_to_report_it(world: World) -> None:
    assert world.run(1, down(node="n2")) + world.run(300, *(down(node=name) for name in NAMES)) == [(1, "n1", "problem")]
    assert paths(world) == [(name, 0) for name in NAMES]


def test_a_recovery_path_by_path_and_node_by_node_sends_only_the_end(world: World) -> None:
    world.run(200, down(node="n1"), down())
    steps = [(down(),), (lun("a"), lun("a", code=SINGLE_PATH)), (lun("a", 2),), (lun("a", 3),), ()]
    assert [each[2] for step in steps for each in world.run(20, *step)] == ["resolved"]


def test_a_recovery_that_stops_halfway_is_reported_as_an_improvement(world: World) -> None:
    world.run(200, down(node="n1"), down())
    assert world.run(200, down()) == [(30, "n1", "change")] and re.search(
        "improved, but still ERROR: Ended: a on n1: ", world.last["subject"]
    )


def test_an_outage_that_is_already_recovering_is_reported_as_passed(world: World) -> None:
    assert world.run(1, down()) + world.run(5, down()._replace(recovering=True)) + world.run(5) == [(0, "n1", "resolved")]
    assert [each["code"] for each in world.last["passed"]] == [ALL_PATHS_FAILED]


def test_a_sender_that_takes_over_distinguishes_better_from_worse(world: World) -> None:
    world.run(200, down(), down("b"))
    world.broken = {"n1"}
    assert world.run(200, down()) == [(30, "n1", "failed"), (31, "n2", "change")] and "improved" in world.last["subject"]


@pytest.mark.parametrize(("afterwards", "sent"), [((), ["resolved"]), ((lun("a"),), [])])
def test_maintenance_ends_no_problem(world: World, afterwards: tuple[AlertFinding, ...], sent: list[str]) -> None:
    world.run(10, lun("a"))
    world.run(10, lun("a"), lun("b"))
    world.maintenance = {"n3"}
    assert world.run(2000, lun("a"), lun("b"), step=10) == []
    world.maintenance = set()
    assert [each[2] for each in world.run(200, *afterwards)] == sent


def test_the_other_nodes_are_reported_during_maintenance_and_the_node_itself_again_afterwards(world: World) -> None:
    world.run(200, lun("a"), lun("a", node="n1"))
    world.maintenance = {"n3"}
    assert world.run(200, lun("a")) == [(0, "n1", "change")]
    assert (
        world.last["subject"].startswith("[pathmesh c] no problems outside maintenance. Ended: a on n1")
        and "not included: n3" in world.last["text"]
    )
    world.maintenance = set()
    assert len(world.run(200, lun("a"))) == 1 and paths(world) == [("n3", 1)]


def test_a_problem_that_an_alert_left_out_during_a_restart_is_reported_again(world: World) -> None:
    world.run(200, lun("a"))
    world.sides = [("n1", "n2")]
    assert len(world.run(10, lun("a"), lun("a", node="n1"))) == 1 and paths(world) == [("n1", 1)]
    world.sides = [NAMES]
    world.run(200, lun("a"), lun("a", node="n1"))
    assert paths(world) == [("n1", 1), ("n3", 1)]


@pytest.mark.parametrize("by_test", [False, True])
def test_a_failure_ends_on_all_nodes_once_the_destination_works_again(world: World, by_test: bool) -> None:
    world.broken = set(NAMES)
    world.run(10, lun("a"))
    assert world.failing() == list(NAMES)
    world.broken = set()
    if by_test:
        world.nodes["n3"][1].record_success(DueAlert(AlertKind.TEST, {}), world.now, world.now)
    assert [each[2] for each in world.run(60, lun("a"))] == ["problem"] and world.failing() == []
    world.broken = {"n1"}
    assert [each[1:] for each in world.run(200)] == [("n1", "failed"), ("n2", "resolved")] and world.failing() == ["n1"]


def test_a_node_that_alone_failed_tries_again_after_a_later_message(world: World) -> None:
    world.broken = {"n1"}
    world.run(200, lun("a"))
    assert world.failing() == ["n1"]
    world.run(200)
    assert world.failing() == []
    assert [each[1:] for each in world.run(200, lun("a"))] == [("n1", "failed"), ("n2", "problem")] and world.failing() == ["n1"]


def test_a_failure_after_a_restart_is_not_ended_by_an_earlier_success(world: World) -> None:
    world.broken = set(NAMES)
    world.run(10, lun("a"))
    world.broken = set()
    world.run(200, lun("a"))
    world.nodes["n1"], world.broken = (ProblemTracker(30), Schedule("n1", 120, 86_400)), {"n1"}
    world.run(200)
    assert world.failing() == ["n1"]


def test_the_subject_names_a_problem_of_the_severity_that_it_claims(world: World) -> None:
    world.run(10, lun("a"), AlertFinding(finding(LUN_SHRUNK, about=Subject.LUN, ids=["b"], nodes=["n1"])))
    assert re.search(r"ERROR: b on n1: data at risk.* \((and 1 more problem|\+1)\)$", world.last["subject"])


def test_a_step_up_to_an_error_is_no_recovery_although_more_paths_are_usable(world: World) -> None:
    world.run(10, lun("a"), lun("a", code=SINGLE_PATH))
    assert world.run(10, lun("a", 2), lun("a", 2, code=STANDBY_ONLY)) == [(2, "n1", "change")]
    assert "improved" not in world.last["subject"]


def test_standby_paths_that_return_after_an_outage_are_a_recovery(world: World) -> None:
    world.run(200, lun("a", 0, code=ALL_PATHS_FAILED))
    assert world.run(60, lun("a", 2, code=STANDBY_ONLY)) == [(30, "n1", "change")]
    assert "improved" in world.last["subject"]


def test_each_further_lost_namespace_is_a_new_error(world: World) -> None:
    def lost(*wwids: str) -> AlertFinding:
        return lun("nqn.a", 4, code=NAMESPACE_LOST)._replace(namespaces=frozenset(wwids))

    world.run(20, lost("eui.1"))
    assert world.run(200, lost("eui.1", "eui.2")) == [(2, "n1", "change")]
    assert "improved" not in world.last["subject"]
    assert world.run(200, lost("eui.2")) == [(30, "n1", "change")]
    assert "improved" in world.last["subject"]


@pytest.mark.parametrize(("refused", "gaps"), [(False, [30] * 7), (True, [30, 60, 120, 240, 480, 600, 600])])
def test_a_destination_that_refuses_is_retried_less_and_less_often(refused: bool, gaps: list[int]) -> None:
    tracker, schedule, attempts = ProblemTracker(30), Schedule("n1", 120, 86_400), []
    for now in range(2400):
        snapshot = tracker.update([lun("a", node="n1")], {"n1": 1}, now, healthy=False, maintenance=())
        if schedule.due(snapshot, {}, {"n1"}, now) is not None:
            schedule.record_failure(now, refused=refused)
            attempts.append(now)
    assert [attempts[index + 1] - attempts[index] for index in range(7)] == gaps


@pytest.mark.parametrize(("age", "expected"), [(-7200, [(2, "n1", "change")]), (-1, [])])
def test_an_alert_from_the_future_delays_no_other_after_a_restart(world: World, age: int, expected: object) -> None:
    first, second = (lun(name, 3)._replace(causes={"fc:1>2": "port"}) for name in "ab")
    world.run(5, first)
    sent = world.nodes["n1"][1].report.sent
    for name in NAMES:
        world.nodes[name] = (ProblemTracker(30), Schedule(name, 20, 86_400))
        world.nodes[name][1].merge_sent(sent, age, world.now)
    assert world.run(25, first) + world.run(100, first, second) == expected
    assert world.run(80_000, first, second, step=1000) == [], "the reminder is not due yet"


def test_each_doubled_guest_on_a_lun_gets_its_own_alert_and_is_named_when_it_ends(world: World) -> None:
    double = finding(GUEST_RUNNING_TWICE, about=Subject.LUN, ids=["a"], nodes=["n3"])
    shop, wiki = (AlertFinding(double._replace(guests=(("n3", name),))) for name in ("shop", "wiki"))
    world.run(400, shop, step=10)
    assert world.run(10, shop, wiki) == [(2, "n1", "change")]
    world.run(400, shop, wiki, step=10)
    for remaining, ended in (([shop], "VM wiki"), ([], "VM shop")):
        assert world.run(400, *remaining, step=10)
        [step] = world.last["follow_up"]
        assert step.startswith(f"{ended}: A guest ran on several nodes")
    assert "check the data on VM shop" in world.last["subject"]


@pytest.mark.parametrize("others", [(), (lun("b"),)])
def test_the_last_message_about_a_double_mount_says_to_check_the_file_system(others: tuple[AlertFinding, ...]) -> None:
    world = World()
    for code in (MOUNTED_TWICE, MOUNT_OUTDATED):
        assert world.run(200, AlertFinding(finding(code, about=Subject.LUN, ids=["a"], nodes=["n3"])), *others, step=10)
        assert not world.last["follow_up"]
    world.broken = {"n1"}  # the next sender knows only the marks of the last message
    world.run(300, *others, step=10)
    for text in (world.last["text"], short_body(world.last)):
        assert "Check the file system" in text and "No action" not in text
    assert "resolved" not in world.last["subject"]


# -- reports that do not reach the sender ------------------------------------------------------------------------------


def test_a_slow_sender_that_has_the_report_is_not_bypassed(world: World) -> None:
    world.stalled = {"n1"}
    for _ in range(3):
        world.uninformed = {"n2"}
        assert world.run(60, down()) == []
        world.uninformed = {"n1"}  # as directly after its restart
        assert world.run(3, down()) == []


def test_only_an_own_error_bypasses_an_uninformed_sender(world: World) -> None:
    world.stalled = world.uninformed = {"n1"}
    assert world.run(60, lun("b")) == []
    assert world.run(300, down()) == [(7, "n3", "problem")]
    assert world.run(300) == []


def test_nodes_that_hear_each_other_bypass_the_sender_with_one_alert(world: World) -> None:
    world.stalled = world.uninformed = {"n1"}
    assert world.run(300, down(), down(node="n2")) == [(5, "n2", "problem")]


@pytest.mark.parametrize(("epoch_between", "gap", "alertable"), [(None, 2, True), (1, 2, False), (None, 40, False)])
def test_only_a_report_or_a_long_gap_restarts_the_grace_time_of_silence(epoch_between: int | None, gap: int, alertable: bool) -> None:
    tracker = ProblemTracker(30)
    silence = [AlertFinding(finding(REPORTER_OFFLINE, nodes=["n3"]))]
    for now in (0, 29):
        tracker.update(silence, {"n3": None}, now, healthy=False)
    assert not tracker.update([], {"n3": epoch_between}, 29 + gap, healthy=False).alertable
    assert bool(tracker.update(silence, {"n3": None}, 30 + gap, healthy=False).alertable) == alertable

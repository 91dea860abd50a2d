"""The steps in the alerts after I/O has failed or waited for long."""

import pytest

from agent.cluster.diagnosis.impact.interrupted_io import RESUME_STEP, check_step
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import Schedule
from agent.features.alerts.short_message import short_body
from store.codes.advice import Step
from store.codes.finding import Subject, finding
from tests.agent.features.alerts.schedules import NAMES, World, lun


def guests(*names, complete=True):
    return {"running": [{"type": "libvirt", "id": None, "name": name} for name in names], "omitted": 0, "complete": complete}


SHOP = guests("shop1")
NAMED = "a: I/O has failed or waited for more than 30 s. Check the state and the file systems of VM shop1 on n3"


def stopped(code, name="a", users=SHOP, *, io_fails=False):
    paths = PathSummary(0, 4, ("fc:1>2",), io_fails=io_fails)
    return AlertFinding(finding(code, about=Subject.LUN, ids=[name], nodes=["n3"]), paths, users=users)


def fails(name="a", users=SHOP):
    return stopped("all-paths-failed", name, users, io_fails=True)


HANGS = (stopped("all-paths-failed"), stopped("io-hangs"))


@pytest.fixture
def world():
    world = World()
    world.run(100, step=10)
    return world


def restart(world, names=NAMES):
    for name in names:
        sent = world.nodes[name][1].report.sent
        world.nodes[name] = (ProblemTracker(30), Schedule(name, 120, 86_400))
        world.nodes[name][1].merge_sent(sent, world.now - sent.at, world.now)


def last_steps(world):
    assert world.run(300, step=5)[-1][2] == "resolved"
    assert ("No action" in world.last["text"]) is not bool(world.last["follow_up"])
    return world.last["follow_up"]


@pytest.mark.parametrize(
    ("problems", "seconds", "is_harmful"),
    [
        pytest.param([fails()], 5, True, id="failed"),
        pytest.param([fails()], 1, True, id="failed before any alert"),
        pytest.param(HANGS, 31, True, id="long wait"),
        pytest.param(HANGS, 30, False, id="short wait"),
        pytest.param([stopped("suspended")], 40, True, id="suspended"),
        pytest.param([stopped("io-failing")], 5, True, id="paths are up"),
        pytest.param([stopped("namespace-lost")], 5, True, id="no device"),
        pytest.param([fails(users=None)], 200, False, id="unused"),
        pytest.param([lun("a")], 200, False, id="one path"),
    ],
)
def test_the_last_alert_names_the_guests_only_after_harm(world, problems, seconds, is_harmful):
    world.run(seconds, *problems)
    assert last_steps(world) == ([NAMED, RESUME_STEP] if is_harmful else [])
    assert world.last["subject"].endswith("problems have ended, but check VM shop1") is is_harmful
    assert ("VM shop1 on n3" in short_body(world.last) and RESUME_STEP in short_body(world.last)) is is_harmful


def test_short_waits_do_not_add_up(world):
    for _ in range(3):
        world.run(20, *HANGS)
        world.run(20, lun("a"))
    assert last_steps(world) == []


def test_a_wait_may_continue_while_its_node_is_silent(world):
    world.run(10, *HANGS)
    world.sides = [("n1", "n2")]
    world.run(300, *HANGS, step=5)
    assert not world.last["follow_up"], "the outage has not been seen to end"
    world.sides = [NAMES]
    assert last_steps(world)[0] == NAMED


def test_a_guest_that_has_crashed_is_still_named(world):
    world.run(10, fails(users=guests("shop1", "shop2")))
    world.run(200, fails(users=guests()), step=5)
    assert "VM shop1 and VM shop2 on n3" in last_steps(world)[0]


def test_the_first_alert_after_the_end_and_the_last_one_have_the_steps(world):
    steps = []
    for problems in ([fails()], [lun("a"), lun("b")], [lun("b")], [], [lun("b")], []):
        assert world.run(300, *problems, step=5)
        steps.append(world.last["follow_up"][:1])
    assert steps == [[], [NAMED], [], [NAMED], [], []]


@pytest.mark.parametrize("broken", [set(), {"n1"}])
def test_a_problem_that_follows_the_last_alert_immediately_does_not_repeat_it(world, broken):
    world.run(200, fails(), step=5)
    while world.last["kind"] != "resolved":
        world.run(1)
    world.broken = broken
    world.run(200, lun("b"), step=5)
    assert last_steps(world) == []


def test_a_node_that_sees_the_end_after_the_last_alert_does_not_repeat_it(world):
    world.run(200, fails(), step=5)
    world.nodes["n2"] = (ProblemTracker(30), world.nodes["n2"][1])  # it distrusts the reports for a grace period
    assert last_steps(world)
    world.broken = {"n1"}
    world.run(200, lun("b"), step=5)
    assert last_steps(world) == [] and world.last["node"] == "n2"


def test_a_reported_outage_is_not_repeated_after_days(world):
    world.run(200, fails(), lun("b"), step=5)
    world.run(200_000, lun("b"), step=1000)
    assert last_steps(world) == []


def test_an_outage_waits_for_a_destination_that_is_down_for_days(world):
    world.run(200, fails(), step=5)
    world.broken = set(NAMES)
    world.run(200_000, step=1000)
    world.broken = set()
    assert last_steps(world)[0] == NAMED


def test_another_sender_names_the_guests_and_no_node_repeats_them(world):
    world.run(200, fails(), step=5)
    world.broken = {"n1"}
    assert last_steps(world) == [NAMED, RESUME_STEP]
    world.broken = {"n2"}
    world.run(200, lun("b"), step=5)
    assert last_steps(world) == []


def test_a_sender_that_has_missed_the_outage_asks_without_names(world):
    world.run(200, fails(), step=5)
    restart(world)
    world.run(300, lun("b"), step=5)
    check, resume = last_steps(world)
    assert check.startswith("I/O has failed") and "any guests on n3" in check and resume == RESUME_STEP


@pytest.mark.parametrize(("before", "start"), [([], "a: I/O"), ([fails("b")], "I/O")])
def test_a_sender_that_starts_during_the_outage_clears_no_lun_and_no_guest(world, before, start):
    world.run(200, fails(), *before, step=5)
    restart(world)
    world.run(300, fails(), step=5)
    check = last_steps(world)[0]
    assert check.startswith(start) and "VM shop1 and possibly other guests on n3" in check


def test_a_wait_counts_from_the_alert_of_an_earlier_process(world):
    world.run(25, *HANGS)
    restart(world)
    world.run(20, *HANGS)
    assert "VM shop1" in last_steps(world)[0]


@pytest.mark.parametrize(("name", "may_resume"), [("a", False), ("b", True)])
def test_no_step_resumes_a_guest_whose_data_was_at_risk(world, name, may_resume):
    twice = AlertFinding(finding("mounted-twice", about=Subject.LUN, ids=[name], nodes=["n2"]))
    world.run(200, fails(), twice, step=5)
    world.run(200, lun("a"), step=5)
    steps = last_steps(world)
    assert NAMED in steps and (RESUME_STEP in steps) is may_resume


@pytest.mark.parametrize(("name", "subject"), [("a", "check the data on a"), ("nqn.2001-04.com.example:array1", "check the data")])
def test_a_lun_without_guests_has_its_other_users_checked(world, name, subject):
    world.run(10, fails(name, guests()))
    [step] = last_steps(world)
    assert world.last["subject"].endswith(subject)
    assert step.endswith("30 s. Check any mounts and programs that use this storage on n3")


def test_the_guests_change_no_fingerprint():
    hashes = [ProblemTracker(0).update([fails(users=users)], {"n3": 1}, 0, healthy=False).hashes for users in (None, SHOP)]
    assert hashes[0] == hashes[1]


def test_a_long_list_of_nodes_drops_none():
    step = check_step(["a"], {f"n{number:02}": SHOP for number in range(10)})
    assert step.endswith("VM shop1 on n07; any guests on n08, n09")


def test_the_name_of_a_guest_is_no_command():
    guests = SHOP | {"running": [SHOP["running"][0] | {"name": "`pathmesh lun rm a`"}]}
    step = Step(check_step(["a"], {"n1": guests}))
    assert "pathmesh lun rm a" in step.text and step.commands == []

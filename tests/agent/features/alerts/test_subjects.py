"""The subjects of alerts that follow each other."""

import re
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.diagnosis.outages import Outages
from agent.features.alerts.delivery_state import decode_sent
from agent.features.alerts.message import compose
from agent.features.alerts.notify.worker import fit
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary, ProblemTracker
from agent.features.alerts.schedule import Schedule
from agent.features.alerts.subject import Headline, subject_line, subject_mark, summary_of
from store.codes.entry import Code
from store.codes.finding import Subject, finding
from store.codes.sentence import Sentence, Summary
from tests.agent.cluster.problems.site import running_site

WWID = "3600140500000000a0000000000000001"


def lun(name, code="path-failed", usable=3, node="n1", *, io_fails=False):
    paths = PathSummary(usable, 4, tuple("wxyz"[usable:]), io_fails=io_fails)
    return AlertFinding(finding(Code(code), about=Subject.LUN, ids=[name], nodes=[node]), paths)


def mounted_twice(name):
    return [lun(name, "mounted-twice", node=node)._replace(paths=None) for node in ("n1", "n2")]


HANGS = [lun("a", "all-paths-failed", 0), lun("a", "io-hangs", 0)]
FAILS = [lun("a", "all-paths-failed", 0, io_fails=True)]


class Sender:
    def __init__(self):
        self.now = 0
        self.inbox = []
        self.epochs = {"n1": 1, "n2": 1}
        self.tracker = ProblemTracker(0)
        self.schedule = Schedule("n1", 0, 1000)

    def hand_over(self):
        """Continue on another node, which has only the stored record."""
        record = msgspec.json.encode(self.schedule.report.sent)
        self.schedule = Schedule("n2", 0, 1000)
        self.schedule.merge_sent(decode_sent(record), 0, self.now)

    def see(self, *problems, checks=2):
        """Return the last subject after some checks, without the cluster."""
        for _ in range(checks):
            self.now += 100
            snapshot = self.tracker.update(problems, self.epochs, self.now, healthy=True)
            if due := self.schedule.due(snapshot, {}, (), self.now):
                self.inbox.append(compose(due, Origin("c", "n1"), self.now))
                self.schedule.record_success(due, self.now, self.now, self.inbox[-1]["subject"])
        return self.inbox[-1]["subject"].removeprefix("[pathmesh c] ") if self.inbox else ""


@pytest.mark.parametrize(
    ("before", "after", "start", "after_handover"),
    [
        (HANGS, [*HANGS, lun("b")], "ERROR: I/O hangs. New warning: b on n1: a path has failed", None),
        (mounted_twice("b"), [*mounted_twice("b"), *HANGS], "ERROR: Data at risk. New: a on n1: ", None),
        (HANGS, FAILS, "ERROR: I/O fails. No longer queued: a on n1: ", "ERROR: I/O fails. Now: a on n1: "),
        ([lun("a")], [lun("a"), lun("b")], "WARNING: New: b on n1: ", "WARNING: Now: "),
        ([lun("a")], [lun("a", usable=1)], "WARNING: One path left. Now: a on n1: ", None),
        ([*HANGS, lun("b")], HANGS, "improved, but still ERROR: I/O hangs. Ended: b on n1: ", "ERROR: a on n1: "),
        (HANGS, [lun("a")], "improved, but still WARNING: Now: a on n1: a path has failed", "WARNING: Now: a on n1: "),
        ([lun("a")], [], "all problems resolved. Ended: a on n1: a path has failed", "all problems resolved"),
        ([], mounted_twice(WWID), f"ERROR: {WWID} on n1, n2: data at risk: mounted twice", None),
        (mounted_twice("a"), [], "problems have ended, but check the data on a", "problems have ended, but check the data"),
    ],
)
@pytest.mark.parametrize("hand_over", [False, True])
def test_the_subject_has_the_harm_and_then_the_change(before, after, start, after_handover, hand_over):
    sender = Sender()
    sender.see(*before)
    if hand_over:
        sender.hand_over()
        start = after_handover or start
    assert sender.see(*after).startswith(start)


def test_a_warning_that_ended_before_its_alert_is_named():
    sender = Sender()
    assert not sender.see(lun("a"), checks=1)
    assert sender.see() == "all problems resolved. Briefly: a on n1: a path has failed"


def test_a_problem_of_a_lun_whose_state_may_be_unknown_has_not_ended():
    sender = Sender()
    sender.see(lun("a"), lun("b"))
    sender.epochs["n1"] = None
    assert "Ended" not in sender.see(lun("a")) and len(sender.inbox) == 2


@pytest.mark.parametrize("checks", [1, 2])
def test_a_problem_that_a_maintenance_may_silence_has_not_ended(monkeypatch, checks):
    sender = Sender()
    sender.see(lun("a"), checks=checks)
    monkeypatch.setattr(Outages, "planned_locations", lambda _: {("n1", "a")})
    assert "a on n1" not in sender.see() and len(sender.inbox) == checks


def test_each_lun_gets_its_own_follow_up():
    sender = Sender()
    sender.see(*mounted_twice("a"), *mounted_twice("b"))
    sender.see(*mounted_twice("b"))
    sender.see()
    assert [step[:16] for alert in sender.inbox for step in alert["follow_up"]] == ["a: A file system", "b: A file system"]


def test_another_sender_numbers_a_repeated_subject():
    sender = Sender()
    reminder = sender.see(lun("a"), checks=12)
    for number in (1, 2):
        sender.hand_over()
        assert sender.see(lun("a"), checks=10) == f"{reminder} (update {number})"


def test_the_stored_mark_is_still_understood():
    stored = decode_sent((Path(__file__).parents[3] / "data/golden/alert_subjects-1/record.json").read_bytes())
    assert subject_line("demo", Headline("all problems resolved"), stored.subject).endswith(" (update 3)")


def test_a_cause_makes_room_for_its_luns():
    fault = "All 18 paths to controller CT0 are down"
    summary = Summary(f"{fault} (3 LUNs)", fault, Sentence("18 paths down", "controller CT0"))
    headline = Headline("WARNING: One path left. New: ", summary, 1, "vm-01 and 2 more")
    assert subject_line("demo", headline).endswith("New: controller CT0: 18 paths down (vm-01 and 2 more) (+1)")


WORDS = st.sampled_from(["on", "n1,", "vm-01:", "paths", "größer", "configuration", WWID, "x" * 99, "(update 1)"])


@given(st.lists(WORDS, min_size=1, max_size=20), st.lists(WORDS, max_size=3), st.integers(0, 600), st.integers(0, 8))
def test_a_subject_has_whole_words_and_never_repeats(words, names, more, lead_words):
    sentence = Sentence(" ".join(words), ", ".join(names), "n1" if names else "", names[0] if names[1:] else "")
    headline = Headline("WARNING: " * lead_words, summary_of(sentence), more)
    whole = re.findall(r"[\w-]+", f"pathmesh c WARNING {sentence.text} and {more} more problem problems etc update 1 2 3")
    last = ""
    for _ in range(3):
        subject = subject_line("c", headline, subject_mark(last))
        assert subject != last and len(subject) <= 100
        for title in (subject, fit(subject, "body", 32, 999)[0]):
            assert set(re.findall(r"[\w-]+", title)) <= set(whole)
        last = subject


@pytest.mark.slow
def test_the_one_changed_lun_does_not_stand_for_all_luns_of_a_failed_part():
    with running_site() as site:
        site.fail("CT0.FC0", "vm-02")
        site.restore("vm-02")
        assert site.inbox[-1]["subject"].endswith("Now: All 9 paths to array port 524a937c5a1e0000 are down")


@pytest.mark.slow
@pytest.mark.parametrize(("in_maintenance", "news"), [(False, "New warning: array port"), (True, "Warning: vm-02 on ")])
def test_a_lun_without_paths_is_no_news_when_its_failed_paths_are_removed(in_maintenance, news):
    with running_site() as site:
        if in_maintenance:
            site.cluster.run("san", "maintenance", "524a937c5a1e0000", "on", "--even-if-unsafe")
        site.fail("vm-02")
        site.fail("CT0.FC0", vanish=True)
        site.settle(150)
        assert news in site.inbox[-1]["subject"]


def test_the_end_of_an_offline_node_has_the_same_words_after_a_restart():
    def silent(code):
        return AlertFinding(finding(Code(code), about=Subject.NODE, nodes=["n1"]))

    sender = Sender()
    assert sender.see(silent("reporter-offline")).endswith("n1: the node is offline")
    sender.hand_over()
    sender.see(silent("reporter-unheard"))
    assert sender.see().endswith("Ended: n1: the node is offline")

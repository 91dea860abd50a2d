"""The subject and the text of an alert."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.features.alerts.message import AlertMessage, compose
from agent.features.alerts.origin import Origin
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary
from agent.features.alerts.schedule import AlertKind, DueAlert
from agent.features.alerts.subject import Headline, subject_line, summary_of
from store.codes.finding import Subject, finding
from store.codes.maps import MORE_THAN_PEERS, PATH_FAILED
from store.codes.sentence import Sentence

WWID = "3600140500000000a0000000000000001"
ORIGIN = Origin("demo", "n1", name_of=lambda wwid: f"vm-01 ({wwid})", short_name_of=lambda _: "vm-01")


def failed(paths: PathSummary) -> AlertFinding:
    return AlertFinding(finding(PATH_FAILED, "a path has failed", about=Subject.LUN, ids=[WWID], nodes=["n3"]), paths)


def alert(*problems: AlertFinding) -> AlertMessage:
    return compose(DueAlert(AlertKind.PROBLEM, {}, problems), ORIGIN, 0)


def test_the_subject_is_the_sentence_of_the_problem() -> None:
    message = alert(failed(PathSummary(3, 4, ("a",))))
    assert message["subject"] == "[pathmesh demo] WARNING: vm-01 on n3: a path has failed"
    assert f"warning {message['problems'][0]['id']}: vm-01 on n3: a path has failed (path-failed)\n" in message["text"]


def test_the_subject_reports_the_last_path_and_counts_the_other_problems() -> None:
    other = AlertFinding(finding(MORE_THAN_PEERS, about=Subject.LUN, ids=[WWID], nodes=["n2"]), PathSummary(3, 4))
    subject = alert(other, failed(PathSummary(1, 2)))["subject"]
    assert subject == "[pathmesh demo] WARNING: One path left. vm-01 on n3: a path has failed (and 1 more problem)"


@pytest.mark.parametrize(("node", "harm"), [("n3", "2 guests have no disk"), ("n2", "One path left")])
def test_the_subject_has_the_lost_disks_only_if_its_own_problem_has_some(monkeypatch, node: str, harm: str) -> None:
    impact = Problem.impact
    monkeypatch.setattr(Problem, "impact", lambda problem: impact(problem) | {"guests_without_disk": 2 if node in problem.nodes else 0})
    other = AlertFinding(finding(MORE_THAN_PEERS, about=Subject.LUN, ids=[WWID], nodes=["n2"]), PathSummary(3, 4))
    assert alert(other, failed(PathSummary(1, 2)))["subject"].startswith(f"[pathmesh demo] WARNING: {harm}. vm-01 on n3")


def test_the_text_distinguishes_failed_from_lost_paths_and_the_json_lists_both() -> None:
    message = alert(failed(PathSummary(1, 4, ("a", "b", "c"), lost=("c",))))
    assert f"  vm-01 ({WWID}) on n3: 1 of 4; failed: a, b; lost: c\n" in message["text"]
    assert message["luns"] == [
        {
            "wwid": WWID,
            "name": f"vm-01 ({WWID})",
            "short_name": "vm-01",
            "node": "n3",
            "usable": 1,
            "expected": 4,
            "io_fails": False,
            "gone": ("a", "b", "c"),
            "storages": [],
            "guests": None,
        }
    ]


@pytest.mark.parametrize(
    ("sentence", "expected"),
    [
        (
            "All 9 paths to array port CT0.FC0 are down (3 LUNs)",
            "All 9 paths to array port CT0.FC0 are down (3 LUNs) (+12)",
        ),
        (
            "All 9 paths to array port CT0.FC0 are down (3 LUNs on 3 nodes)",
            "All 9 paths to array port CT0.FC0 are down (+12)",
        ),
        (f"{WWID} on n3: a path has failed", f"{WWID}: a path has failed (+12)"),
        (f"vm-01, {WWID} on n3: a path has failed", "vm-01 etc. on n3: a path has failed (+12)"),
        (f"{'v' * 99} on n3: all paths have failed", "... on n3: all paths have failed (+12)"),
        (f"All paths to {'v' * 99}", "All paths to... (+12)"),
        ("vm-01, vm-02 on n3: the map is suspended, so all I/O hangs", "vm-01, vm-02 on n3: the map is suspended (+12)"),
    ],
)
def test_a_long_subject_keeps_the_harm_and_gives_up_the_counts_then_the_names(sentence, expected) -> None:
    place, _, fault = sentence.rpartition(": ")
    names, _, nodes = place.partition(" on ")
    summary = summary_of(Sentence(fault, names, nodes, names.partition(", ")[0] if ", " in names else ""))
    assert subject_line("demo", Headline("WARNING: One path left. ", summary, 12)) == f"[pathmesh demo] WARNING: One path left. {expected}"


names = st.text(min_size=1, max_size=5) | st.text(min_size=40, max_size=130)
any_problem = st.builds(
    lambda text, about, name, node, usable: AlertFinding(
        finding(PATH_FAILED, f"fault{text}", about=about, ids=name, nodes=node), PathSummary(usable, 4) if name else None
    ),
    st.sampled_from(["", " x" * 20, "\n" * 200]),
    st.sampled_from(Subject),
    st.lists(names, max_size=1),
    st.lists(names, max_size=1),
    st.integers(0, 4),
)


@given(st.sampled_from(AlertKind), st.lists(any_problem, max_size=6), st.booleans(), names, names)
def test_every_subject_is_one_line_of_at_most_100_characters(
    kind: AlertKind, problems: list[AlertFinding], improved: bool, cluster: str, node: str
) -> None:
    subject = compose(DueAlert(kind, {}, problems, improved=improved), Origin(cluster, node), 0)["subject"]
    assert len(subject) <= 100 and subject.isprintable()
    if problems and kind is not AlertKind.TEST:
        assert "WARNING: " in subject and "fault" in subject

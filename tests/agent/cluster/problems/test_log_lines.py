"""The rules and the rate limit for log lines about problems."""

import pytest
from structlog.testing import capture_logs

from agent.cluster.problems.history import Fate
from agent.cluster.problems.log_lines import SECONDS_PER_LINE, LoggedProblem, ProblemLog
from store.codes.entry import Severity

ENDED = Fate("", ["n1"], 0.0)


def problem(name, severity=Severity.WARNING):
    return LoggedProblem(str(name), severity, "path-failed", "A path has failed.")


def update(log, problems, now=0.0):
    """Return the lines of the default level."""
    with capture_logs() as lines:
        log.update(problems, now)
    return [line for line in lines if line["log_level"] != "debug"]


def test_a_problem_is_logged_once_for_each_severity():
    log = ProblemLog(lambda _: ENDED)
    [began] = update(log, [problem("a")])
    assert (began["event"], began["id"], began["log_level"]) == ("problem began", "a", "warning")
    assert update(log, [problem("a")._replace(message="Two paths have failed.")]) == []
    [changed] = update(log, [problem("a", Severity.ERROR)])
    assert (changed["event"], changed["before"], changed["log_level"]) == ("problem changed", "warning", "error")


@pytest.mark.parametrize(
    ("fate", "when_missing", "when_back"),
    [
        (ENDED, "problem ended", "problem began"),
        (ENDED._replace(successors=["b"]), "problem replaced", "problem began"),
        (ENDED._replace(unknown_on=["n1"]), "problem hidden", "problem persists"),
        (None, "problem unlisted", "problem began"),
    ],
)
def test_only_a_known_end_is_logged_as_an_end(fate, when_missing, when_back):
    log = ProblemLog(lambda _: fate)
    events = []
    for listed in ([problem("a")], [], [], [problem("a")], [problem("a")]):
        events += [line["event"] for line in update(log, listed)]
    assert events == ["problem began", when_missing, when_back]


@pytest.mark.parametrize("per_update", [1, 9, 1000])
def test_a_minute_of_new_problems_takes_twenty_lines_and_all_are_counted(per_update):
    log = ProblemLog(lambda _: ENDED)
    lines = []
    for step in range(1, 60):
        count = min(min(step, 30) * per_update, 1000)
        lines += update(log, [problem(number) for number in range(count)], 2.0 * step)
    assert len(lines) <= 20
    assert sum(line.get("count", 1) for line in lines) == count


def test_an_error_during_a_flood_gets_the_next_line():
    log = ProblemLog(lambda _: ENDED)
    listed = [problem(number) for number in range(300)]
    update(log, listed[:100])
    update(log, listed[:200])
    listed.append(problem("worst", Severity.ERROR))
    assert update(log, listed) == []
    assert update(log, listed, 2 * SECONDS_PER_LINE)[0]["id"] == "worst"


@pytest.mark.parametrize("recovers", [True, False])
def test_the_remainder_of_a_recovering_problem_is_logged_only_if_it_stays(recovers):
    fates = {"a": ENDED._replace(successors=["b"])}
    log = ProblemLog(fates.get)
    update(log, [problem("a")])
    assert update(log, [problem("b")._replace(recovering=True)]) == []
    if recovers:
        fates["a"] = ENDED
    events = [line["event"] for line in update(log, [] if recovers else [problem("b")])]
    assert events == (["problem ended"] if recovers else ["problem began", "problem replaced"])


@pytest.mark.parametrize("before", [[], [problem("a")]])
def test_a_short_error_that_is_first_seen_while_it_recovers_is_logged(before):
    log = ProblemLog(lambda _: ENDED._replace(successors=["b"]))
    update(log, before)
    assert update(log, [problem("b", Severity.ERROR)._replace(recovering=True)])[0]["event"] == "problem began"

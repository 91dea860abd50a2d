"""The comparison of an interface with the grouped problems of the status: their IDs, severities, words and guests without a disk."""

import re
from typing import Any

from tests.agent.reports.scrapes import samples

Json = dict[str, Any]
_TIMES = ("since", "since_before")
_IN_STATUS = ("host-problem", "io-failing", "file-system-errors")
"""The checks of the audit whose warnings are problems, as far as the tests cause them."""


def _timeless(problems: list[Json]) -> list[Json]:
    return [{key: value for key, value in problem.items() if key not in (*_TIMES, "codes")} for problem in problems]


def in_audit(problems: list[Json], report: Json) -> None:
    assert _timeless(report["problems"]) == _timeless(problems), f"the audit has other problems: {report['problems']}, not {problems}"
    by_id = {problem["id"]: problem for problem in problems}
    for check in (check for check in report["checks"] if check["code"] in _IN_STATUS):
        for warning in (warning for warning in check["warnings"] if not warning["accepted"]):
            assert warning.get("problems"), f"the audit has a warning beside its problem: {warning}, {problems}"
            steps = [by_id[name]["hint"] for name in warning["problems"]]
            assert all(step in warning["cure"] for step in steps), f"the audit has another step: {warning['cure']}, not {steps}"
    for problem in problems:
        is_offered = f"`pathmesh accept {problem['id']} " in problem["hint"]
        assert problem["acceptable"] == is_offered, f"the field `acceptable` contradicts the next step: {problem}"


def in_doctor(problems: list[Json], report: Json) -> None:
    shown = _timeless(report["problems"])
    ids = {problem["id"] for problem in shown}
    expected = _timeless([problem for problem in problems if report["node"] in problem["nodes"] or problem["id"] in ids])
    assert shown == expected, f"doctor has other problems: {shown}, not {expected}"
    others = [problem for problem in problems if problem["id"] not in ids and problem["severity"] != "info"]
    assert report["other_problems"] == len(others), f"doctor has other problems: it counts {report['other_problems']}, not {others}"
    assert shown or not any(item["listed"] for item in report["findings"]), f"doctor has other problems: it hides {report['findings']}"


def in_metrics(problems: list[Json], text: str) -> None:
    without_disk = {sample["id"]: sample["value"] for sample in samples(text, "problem_guests_without_disk")}
    shown = {sample["id"]: (sample["severity"], sample["code"], without_disk.get(sample["id"], 0)) for sample in samples(text, "problem")}
    expected = {problem["id"]: (problem["severity"], problem["code"], problem["guests_without_disk"]) for problem in problems}
    assert shown == expected, f"the metrics have other problems: {shown}, not {expected}"


def in_subject(worst: Json, subject: str) -> None:
    """A subject may omit the end of the first sentence or the middle of its names. It may name two parts while the cause is in doubt."""
    harm = r"(?:(?:One path left|(?:Some )?I/O fails|(?:at least )?\d+ guests? ha(?:s|ve) no disk)\. )?"
    start = re.split(r"\. |\.\.\.| \(", re.split(f"(?:WARNING|ERROR): {harm}", subject, maxsplit=1)[1])[0]
    assert not worst.get("guests_without_disk") or " no disk. " in subject, f"the subject omits the harm: {subject}"
    is_in_doubt = "may not have noticed yet" in worst["message"] and " or " in subject
    is_named = worst["message"].startswith(start) and len(start) >= min(6 if "..." in subject else 15, len(worst["message"]) - 1)
    assert is_named or is_in_doubt, f"the subject is not the worst problem: {subject}, not {worst['message']}"

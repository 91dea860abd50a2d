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


def in_subject(worst: Json, alert: Json) -> None:
    """A subject has the harm, and then whole words of the worst problem. A follow-up may have those of a change instead."""
    subject = alert["subject"]
    assert not worst.get("guests_without_disk") or " no disk. " in subject, f"the subject omits the harm: {subject}"
    harm = r"(?:(?:One path left|(?:Some )?I/O fails|I/O hangs|Data at risk|(?:at least )?\d+ guests? ha(?:s|ve) no disk)\. )?"
    change = "(?:(New|New warning|Warning|Now|I/O now fails|No longer queued|Briefly|Ended): )?"
    _, label, sentence = re.split(f"(?:WARNING|ERROR): {harm}{change}", subject, maxsplit=1)
    assert not label or alert["kind"] == "change", f"only a follow-up has a change: {subject}"
    is_in_doubt = " or " in subject and any("may not have noticed yet" in problem["message"] for problem in (worst, *alert["problems"]))
    if label == "Ended" or is_in_doubt:
        return
    sources = [worst]
    if label:
        sources = alert["passed"] if label == "Briefly" else [*alert["problems"], *alert["findings"]]
    known = set(_words(" ".join(source["message"] for source in sources)))
    if label:  # the change may concern LUNs and nodes that the messages only count
        known.update(_words("LUN LUNs has have " + " ".join(f"{lun['short_name']} {lun['node']}" for lun in alert["luns"])))
    words = _words(re.sub(r" \(.*| etc\.| and \d+ more|mounted twice|mounted beside a writer", "", sentence))
    assert words and known.issuperset(words), f"the subject is not the worst problem or the change: {subject}, not {sources}"


def _words(text: str) -> list[str]:
    return re.findall(r"[\w/-]+", text)

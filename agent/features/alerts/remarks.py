"""The sentences that follow the opening of an alert, in the full text and in the short form."""

from collections.abc import Iterator, Mapping
from typing import Any

from agent.cluster.diagnosis.impact.text import describe_impact
from store.durations import format_duration


def remarks(message: Mapping[str, Any], max_luns: int) -> Iterator[str]:
    """Yield where I/O fails, with the guests, and the follow-up and the duration of the problems that have ended."""
    failing = [lun for lun in message["luns"] if lun["io_fails"]]
    failing.sort(key=lambda lun: not (lun["guests"] and lun["guests"]["running"]))
    for lun in failing[:max_luns]:
        sentence = f"I/O to {lun['short_name']} on {lun['node']} now fails"
        impact = describe_impact([lun])
        yield f"{sentence}: {impact}." if impact else f"{sentence}."
    if len(failing) > max_luns:
        yield "I/O also fails on other LUNs or nodes."
    yield from (f"{step}." for step in message["follow_up"])
    if duration := message["duration"]:
        subject = "The problems that have ended" if message["findings"] else "The problems"
        yield f"{subject} lasted {'' if duration['exact'] else 'at least '}{format_duration(duration['seconds'])}."

"""The two lines with which the report begins, in the terminal and on the HTML page."""

from collections.abc import Iterator
from typing import NamedTuple

from agent.responses.audit import AuditAnswerJson, AuditOutageJson, AuditReportJson
from store.errors import abbreviate_list, list_nodes

_MAX_LISTED_NODES = 6
_WORST_FIRST = ("no", "cannot-tell", "yes")
_BEYOND_THE_HOST = {"single-point-of-failure": "controllers and fabrics", "large-frames-lost": "large frames"}
_OLDER_AGENT = "The agent is too old to answer. Upgrade and restart it, or add --local."


class AnswerLine(NamedTuple):
    """A question with its worst `answer`, the answers with their hosts, and further sentences."""

    question: str
    answer: str
    hosts: str
    details: str


def answer_lines(report: AuditReportJson) -> list[AnswerLine]:
    """Return the line for failover and the line for a reboot."""
    if "answers" not in report:
        return [AnswerLine(question, "cannot-tell", "cannot tell.", _OLDER_AGENT) for question in ("Failover", "Reboot")]
    failover, reboot, count = report["answers"]["failover"], report["answers"]["reboot"], len(report["nodes"])
    of_failover = [*_caveats(failover), *(_outage(failover["outage"]) if "outage" in failover else ())]
    return [
        AnswerLine("Failover", failover["answer"], _hosts(failover, count, "no LUN with several paths was found"), " ".join(of_failover)),
        AnswerLine("Reboot", reboot["answer"], _hosts(reboot, count, "no LUN was found"), ""),
    ]


def _hosts(answer: AuditAnswerJson, node_count: int, nothing: str) -> str:
    if not answer["by_node"]:
        return f"cannot tell on {list_nodes(answer['nodes'], node_count, _MAX_LISTED_NODES)}, because {nothing}."
    parts = []
    for value in _WORST_FIRST:
        nodes = [node for node, own in answer["by_node"].items() if own == value]
        if plain := [node for node in nodes if node not in answer["accepted"]]:
            parts.append(f"{value.replace('-', ' ')} on {list_nodes(plain, node_count, _MAX_LISTED_NODES)}")
        if accepted := [node for node in nodes if node in answer["accepted"]]:
            remark = "as intended" if value == "no" else "apart from accepted findings"
            parts.append(f"{value} on {list_nodes(accepted, node_count, _MAX_LISTED_NODES)} ({remark})")
    return f"{'; '.join(parts)}."


def _caveats(failover: AuditAnswerJson) -> Iterator[str]:
    if nodes := failover.get("paths_down"):
        yield f"Paths are down or unreliable on {abbreviate_list(nodes, _MAX_LISTED_NODES)}."
    elif reasons := failover.get("reasons"):
        yield f"{'One reason' if reasons[1:] else 'Reason'} for the doubt: {reasons[0].rstrip('.')}."
    if failover["answer"] == "yes" and (codes := failover.get("not_checked")):
        yield f"Not checked: {', '.join(_BEYOND_THE_HOST.get(code, code) for code in codes)}."


def _outage(outage: AuditOutageJson) -> Iterator[str]:
    if shortest := outage["shortest"]:
        time = "unlimited" if outage["seconds"] is None else f"{outage['seconds']} s"
        is_named_next = outage["is_uniform"] or shortest == outage["not_queued"]
        yield f"Shortest total outage survived: {time}{'' if is_named_next else ' (' + shortest['where'] + ')'}."
    if not_queued := outage["not_queued"]:
        yield f"I/O is not queued for {not_queued['where']}."
    if unknown := outage["unknown"]:
        yield f"The outage time is unknown for {unknown['where']}."

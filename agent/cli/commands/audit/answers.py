"""The two lines with which the report begins, in the terminal and on the HTML page."""

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from agent.cli.commands.audit.outline import brief_place
from agent.responses.audit import AuditAnswerJson, AuditOutageJson, AuditPlaceJson, AuditReportJson
from store.errors import abbreviate_list, list_nodes

_MAX_LISTED_NODES = 6
_MAX_LISTED_REASONS = 3
_WORST_FIRST = ("no", "cannot-tell", "yes")
_BEYOND_THE_HOST = {"single-point-of-failure": "controllers and fabrics", "large-frames-lost": "large frames"}


class AnswerLine(NamedTuple):
    """A question with its worst `answer`, the answers with their hosts, and further sentences."""

    question: str
    answer: str
    hosts: str
    details: str


def answer_lines(report: AuditReportJson, *, brief: bool = False) -> list[AnswerLine]:
    """Return the line for failover and the line for a reboot."""
    failover, reboot, count = report["answers"]["failover"], report["answers"]["reboot"], len(report["nodes"])
    of_failover = [*_caveats(failover), *(_outage(failover["outage"], brief=brief) if "outage" in failover else ())]
    of_reboot = list(_doubts(reboot))
    if of_reboot and of_reboot == list(_doubts(failover)):
        of_reboot = ["The doubt has the same reason."]
    return [
        AnswerLine(
            "Failover",
            failover["answer"],
            _hosts(failover, count, "no multipath device with several paths was found"),
            " ".join(of_failover),
        ),
        AnswerLine("Reboot", reboot["answer"], _hosts(reboot, count, "no LUN was found"), " ".join(of_reboot)),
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
    yield from _doubts(failover)
    if failover["answer"] == "yes" and (codes := failover.get("not_checked")):
        yield f"Not checked: {', '.join(_BEYOND_THE_HOST.get(code, code) for code in codes)}."


def _doubts(answer: AuditAnswerJson) -> Iterator[str]:
    """Yield the reasons of the nodes that cannot tell. Paths that are down have their own sentence."""
    by_reason = defaultdict(list)
    for node, reason in answer["doubts"].items():
        if node not in answer.get("paths_down", ()):
            by_reason[reason].append(node)
    for reason, nodes in list(by_reason.items())[:_MAX_LISTED_REASONS]:
        is_unambiguous = len(nodes) == len(answer["doubts"]) and not answer.get("paths_down")
        place = "" if is_unambiguous else f" on {abbreviate_list(nodes, _MAX_LISTED_NODES)}"
        yield f"Reason for the doubt{place}: {reason.rstrip('.')}."
    if len(by_reason) > _MAX_LISTED_REASONS:
        yield "The reasons of the other nodes are listed below."


def _outage(outage: AuditOutageJson, *, brief: bool) -> Iterator[str]:
    def where(place: AuditPlaceJson) -> str:
        return brief_place(place) if brief else place["where"]

    if shortest := outage["shortest"]:
        delay = f"after {outage['seconds']} s" if outage["seconds"] else "immediately"
        effect = "I/O waits without a time limit" if outage["seconds"] is None else f"I/O errors begin {delay}"
        is_named_next = outage["is_uniform"] or shortest == outage["not_queued"]
        yield f"If all paths fail, {effect}{'' if is_named_next else ' (first for ' + where(shortest) + ')'}."
    if not_queued := outage["not_queued"]:
        yield f"I/O is not queued for {where(not_queued)}."
    if unknown := outage["unknown"]:
        yield f"For {where(unknown)}, it is unknown how long I/O waits without a path."

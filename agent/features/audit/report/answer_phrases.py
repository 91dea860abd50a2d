"""The words of the two answers, for the terminal, the HTML file and the web page.

The command line calls this module itself, because it has a brief form. So it must be cheap to import. The web page shows the phrases that
the agent sends, and translates them by their keys.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from operator import itemgetter

from agent.responses.audit import AuditAnswerJson, AuditAnswersJson, AuditOutageJson, AuditPlaceJson, PhraseJson
from store.errors import abbreviate_list, list_nodes
from store.wording import without_full_stop

_MAX_LISTED_NODES = 6
_MAX_LISTED_REASONS = 3
_WORST_FIRST = ("no", "cannot-tell", "yes")
BEYOND_THE_HOST = {"single-point-of-failure": "controllers and fabrics", "large-frames-lost": "large frames"}
TEMPLATES = {
    "yes": "yes on {nodes}",
    "no": "no on {nodes}",
    "cannot-tell": "cannot tell on {nodes}",
    "accepted-yes": "yes on {nodes} (apart from accepted findings)",
    "accepted-no": "no on {nodes} (as intended)",
    "no-device": "cannot tell on {nodes}, because no multipath device with several paths was found",
    "no-lun": "cannot tell on {nodes}, because no LUN was found",
    "paths-down": "Paths are down or unreliable on {nodes}.",
    "doubt": "Reason for the doubt: {reason}.",
    "doubt-on": "Reason for the doubt on {nodes}: {reason}.",
    "more-doubts": "The reasons of the other nodes are listed below.",
    "same-doubt": "The doubt has the same reason.",
    "not-checked": "Not checked: {checks}.",
    "waits": "If all paths fail, I/O waits without a time limit.",
    "fails": "If all paths fail, I/O errors begin immediately.",
    "fails-for": "If all paths fail, I/O errors begin immediately (first for {place}).",
    "fails-after": "If all paths fail, I/O errors begin after {seconds} s.",
    "fails-after-for": "If all paths fail, I/O errors begin after {seconds} s (first for {place}).",
    "not-queued": "I/O is not queued for {place}.",
    "unknown-wait": "For {place}, it is unknown how long I/O waits without a path.",
}

_Describe = Callable[[AuditPlaceJson], str]


def with_phrases(answers: AuditAnswersJson, node_count: int, describe: _Describe = itemgetter("where")) -> AuditAnswersJson:
    """Return the answers with their `summary` and `details`. `describe` returns the words for a place."""
    failover, reboot = answers["failover"].copy(), answers["reboot"].copy()
    failover["summary"] = list(_summary(failover, node_count, "no-device"))
    failover["details"] = [*_caveats(failover), *(_outage(failover["outage"], describe) if "outage" in failover else ())]
    reboot["summary"] = list(_summary(reboot, node_count, "no-lun"))
    reboot["details"] = list(_doubts(reboot))
    if reboot["details"] and reboot["details"] == list(_doubts(failover)):
        reboot["details"] = [_phrase("same-doubt")]
    return {"failover": failover, "reboot": reboot}


def _phrase(key: str, words: str = "", **parameters: str | int | list[str]) -> PhraseJson:
    """Return a phrase. `words` stand for the parameter that is a list, which each language abbreviates in its own way."""
    shown = {name: words if isinstance(value, list) else value for name, value in parameters.items()}
    return {"key": key, "text": TEMPLATES[key].format_map(shown), "parameters": parameters}


def _summary(answer: AuditAnswerJson, node_count: int, if_nothing: str) -> Iterator[PhraseJson]:
    nodes_by_key: dict[str, list[str]] = {} if answer["by_node"] else {if_nothing: answer["nodes"]}
    for value in _WORST_FIRST:
        nodes = [node for node, own in answer["by_node"].items() if own == value]
        nodes_by_key[value] = [node for node in nodes if node not in answer["accepted"]]
        nodes_by_key[f"accepted-{value}"] = [node for node in nodes if node in answer["accepted"]]
    for key, nodes in nodes_by_key.items():
        if nodes or key == if_nothing:
            yield _phrase(key, list_nodes(nodes, node_count, _MAX_LISTED_NODES), nodes=nodes)


def _caveats(failover: AuditAnswerJson) -> Iterator[PhraseJson]:
    if nodes := failover.get("paths_down"):
        yield _phrase("paths-down", abbreviate_list(nodes, _MAX_LISTED_NODES), nodes=nodes)
    yield from _doubts(failover)
    if failover["answer"] == "yes" and (codes := failover.get("not_checked")):
        yield _phrase("not-checked", ", ".join(BEYOND_THE_HOST.get(code, code) for code in codes), checks=codes)


def _doubts(answer: AuditAnswerJson) -> Iterator[PhraseJson]:
    """Yield the reasons of the nodes that cannot tell. Paths that are down have their own sentence."""
    by_reason = defaultdict(list)
    for node, reason in answer["doubts"].items():
        if node not in answer.get("paths_down", ()):
            by_reason[without_full_stop(reason)].append(node)
    for reason, nodes in list(by_reason.items())[:_MAX_LISTED_REASONS]:
        if len(nodes) == len(answer["doubts"]) and not answer.get("paths_down"):
            yield _phrase("doubt", reason=reason)
        else:
            yield _phrase("doubt-on", abbreviate_list(nodes, _MAX_LISTED_NODES), nodes=nodes, reason=reason)
    if len(by_reason) > _MAX_LISTED_REASONS:
        yield _phrase("more-doubts")


def _outage(outage: AuditOutageJson, describe: _Describe) -> Iterator[PhraseJson]:
    if shortest := outage["shortest"]:
        key = {None: "waits", 0: "fails"}.get(outage["seconds"], "fails-after")
        time = {"seconds": outage["seconds"]} if outage["seconds"] else {}
        is_named_next = outage["is_uniform"] or shortest == outage["not_queued"]
        yield _phrase(key, "", **time) if is_named_next else _phrase(f"{key}-for", "", **time, place=describe(shortest))
    if not_queued := outage["not_queued"]:
        yield _phrase("not-queued", place=describe(not_queued))
    if unknown := outage["unknown"]:
        yield _phrase("unknown-wait", place=describe(unknown))

"""The JSON form of the audit, from which the command line, the HTML file and the web page are made."""

import time
from collections import Counter
from collections.abc import Sequence

from agent import __version__
from agent.features.audit.acceptances import Place
from agent.features.audit.check import Check
from agent.features.audit.evidence import AuditEvidence
from agent.features.audit.results import FoldedWarning, Outcome
from agent.responses.audit import AuditCheckJson, AuditPlaceJson, AuditReportJson, AuditWarningJson, CheckStatus
from store.codes.audit.files import HOST_PROBLEM
from store.codes.finding import Subject, finding
from store.errors import abbreviate_list, list_nodes
from store.shell import shell_command

_MAX_LISTED_LUNS = 3
_MAX_LISTED_NODES = 6
_MAX_LISTED_PLACES = 4


def report_json(outcomes: Sequence[Outcome], evidence: AuditEvidence, *, cluster: str | None, refreshed: bool) -> AuditReportJson:
    """Return the report, without unused acceptances."""
    counts = Counter(map(status_of, outcomes))
    return {
        "cluster": cluster,
        "nodes": sorted({*evidence.nodes, *evidence.skipped}),
        "version": __version__,
        "time": time.time(),
        "refreshed": refreshed,
        "summary": {
            "passed": counts["passed"],
            "warning": counts["warning"],
            "accepted": counts["accepted"],
            "not_checked": counts["not-checked"],
        },
        "checks": [_check_json(outcome, evidence) for outcome in outcomes],
        "unused_acceptances": [],
    }


def status_of(outcome: Outcome) -> CheckStatus:
    """Return the status of a check. It has passed only if it has passed everywhere."""
    if any(item.acceptance is None for item in outcome.warnings):
        return "warning"
    if outcome.not_checked:
        return "not-checked"
    return "accepted" if outcome.warnings else "passed"


def _check_json(outcome: Outcome, evidence: AuditEvidence) -> AuditCheckJson:
    check = outcome.check
    return {
        "code": check.code,
        "title": check.title,
        "title_de": check.german,
        "status": status_of(outcome),
        "warnings": [_warning_json(check, item, evidence) for item in outcome.warnings],
        "not_checked": [
            {"reason": evidence.label_ports(text), **_place_json(places, evidence)} for text, places in outcome.not_checked.items()
        ],
        "notes": [{"text": evidence.label_ports(text), **_place_json(places, evidence)} for text, places in outcome.notes.items()],
    }


def _warning_json(check: Check, item: FoldedWarning, evidence: AuditEvidence) -> AuditWarningJson:
    nodes = [node for place in item.places for node in place.nodes]
    advice = finding(check.code, hint=item.warning.cure, about=Subject.LUN, ids=item.places[0].luns, nodes=nodes)
    return {
        "id": item.id,
        "evidence": evidence.label_ports(item.warning.evidence),
        **_place_json(item.places, evidence),
        "consequence": item.warning.consequence or check.consequence,
        "cure": item.warning.cure if check.code == HOST_PROBLEM else advice.instructions(),  # the list has completed its own hints
        "accept_command": shell_command("pathmesh", "accept", item.id, "--reason", "TEXT"),
        "accepted": {"reason": item.acceptance.reason} if item.acceptance else None,
    }


def _place_json(places: Sequence[Place], evidence: AuditEvidence) -> AuditPlaceJson:
    texts = []
    for place in places[:_MAX_LISTED_PLACES]:
        names = [*map(evidence.name_of, place.luns[: _MAX_LISTED_LUNS + 1]), *place.luns[_MAX_LISTED_LUNS + 1 :]]
        nodes = list_nodes(place.nodes, len(evidence.cells.node_names()), _MAX_LISTED_NODES)
        texts.append(" on ".join(filter(None, (abbreviate_list(names, _MAX_LISTED_LUNS), nodes))))
    if others := [node for place in places[_MAX_LISTED_PLACES:] for node in place.nodes]:
        texts.append(f"other LUNs on {abbreviate_list(others, _MAX_LISTED_NODES)}")
    return {
        "nodes": sorted(node for place in places for node in place.nodes),
        "luns": sorted({lun for place in places for lun in place.luns}),
        "where": "; ".join(texts),
    }

"""The answer to `pathmesh status ID`, for the ID of a problem, of a warning of the audit, of an acceptance or of an earlier problem."""

from collections.abc import Iterator, Sequence

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.group import Group
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.problems.documents import problem_details_json, problems_including
from agent.cluster.problems.history import Fate
from agent.cluster.view.time_format import format_timestamp
from agent.features.accept.status_ids import open_weaknesses, weaknesses_by_problem
from agent.features.accept.stored import acceptance_json, stored_acceptances
from agent.features.audit.acceptances.covers import CHECK_OPTION
from agent.features.audit.checks.san_report import all_weaknesses
from agent.features.audit.report.cluster import run_audit
from agent.features.audit.report.document import warning_cure, warning_json
from agent.node import Node
from agent.responses.problems import ProblemDetailsJson
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject
from store.codes.maps import ANA_INACCESSIBLE, LUN_SHRUNK, NAMESPACE_LOST, PATH_LOST, PRODUCT_DIFFERS, SINGLE_POINT_OF_FAILURE
from store.errors import UsageError, abbreviate_list
from store.wording import without_full_stop

_MAX_NODES_IN_MAINTENANCE = 4
"""For how many nodes in maintenance an unknown ID is searched. Each needs its own list of problems and its own audit."""
_MAX_LISTED = 6
_ACCEPTED_CODES = {
    "paths": PATH_LOST,
    "namespaces": NAMESPACE_LOST,
    "standby": ANA_INACCESSIBLE,
    "disk": PRODUCT_DIFFERS,
    "size": LUN_SHRUNK,
}
_LIST_HINT = "Run `pathmesh status` or `pathmesh audit` to list the current IDs, or `pathmesh incidents` for past outages"


async def look_up_problem(node: Node, name: str) -> ProblemDetailsJson:
    """Return the problem that an ID stands for now. Raises UsageError `not-found`, whose message says what is known about the ID."""
    problems = node.problems
    evidence = await problems.current()
    listed = problem_list(evidence)
    if (problem := listed.find(name)) is not None:
        return problem_details_json(problem, problems)
    problems.recorder.record_history(listed, evidence.reporters)
    fate = problems.recorder.history.fate(name)
    if fate is not None and fate.successors:
        continued = [problem for problem in listed.problems if problem.id in fate.successors]
        return _instead(node, name, f"Problem {name} has changed. It was: {fate.message} It continues as", continued)
    evidence = await problems.copy()
    if found := await _of_audit(node, name, evidence):
        return found
    for other in sorted(node.view.maintenance(), key=lambda other: other != node.identity.name)[:_MAX_NODES_IN_MAINTENANCE]:
        if found := await _in_maintenance(node, name, other):
            return found
    if found := _of_acceptance(node, name, evidence) or await _announced(node, name, evidence):
        return found
    raise UsageError(_absence(node, name, fate), code="not-found", hint=_LIST_HINT)


def _instead(node: Node, name: str, remark: str, problems: Sequence[Problem]) -> ProblemDetailsJson:
    """Return the worst of the problems that another ID stands for. The `remark` is completed with their IDs."""
    ids = [problem.id for problem in problems]
    listed = f"{'problem' if len(ids) == 1 else 'the problems'} {abbreviate_list(ids, _MAX_LISTED)}"
    return {**problem_details_json(problems[0], node.problems), "requested": {"id": name, "problems": ids, "remark": f"{remark} {listed}."}}


def _unlisted(node: Node, remark: str, problem: Problem) -> ProblemDetailsJson:
    return {**problem_details_json(problem, node.problems), "requested": {"id": problem.id, "problems": [], "remark": remark}}


def _as_problem(name: str, lead: Finding, symptoms: Sequence[Finding], evidence: Evidence) -> Problem:
    return Problem(Group(name, leads=[lead], symptoms=list(symptoms), general=True), evidence)


async def _in_maintenance(node: Node, name: str, in_maintenance: str) -> ProblemDetailsJson | None:
    """Search what `pathmesh doctor` and `pathmesh audit --strict` report on a node in maintenance."""
    evidence = await node.problems.copy(including=in_maintenance)
    for problem in problems_including(evidence, in_maintenance):
        if problem.id == name:
            return _unlisted(node, f"The status omits this problem, because {in_maintenance} is in maintenance.", problem)
    return await _of_audit(node, name, evidence, including=in_maintenance)


async def _of_audit(node: Node, name: str, evidence: Evidence, including: str = "") -> ProblemDetailsJson | None:
    audit = await run_audit(node.view, evidence, including=including)
    for check, item in ((outcome.check, item) for outcome in audit.outcomes for item in outcome.warnings if item.id == name):
        if repeated := audit.links.problems_of(check, item):
            return _instead(node, name, f"{name} is the audit's ID for", repeated)
        text = warning_json(check, item, audit.evidence)
        severity = Severity.INFO if item.acceptance else Severity(text["severity"])
        message = ": ".join(filter(None, (text["where"], text["evidence"])))
        cure = warning_cure(check, item, audit.evidence)
        lead = Finding(check.code, message, "" if item.acceptance else cure, severity)
        harm = Finding(check.code, text["consequence"], cure, severity, Subject.LUN)
        symptoms = [harm._replace(ids=place.luns, nodes=place.nodes) for place in item.places]
        remark = f"This warning of the audit is accepted: {item.acceptance.reason}" if item.acceptance else "Only the audit reports this."
        return _unlisted(node, remark, _as_problem(name, lead, symptoms, evidence))
    for weakness in (weakness for weakness in audit.san["findings"] if weakness["id"] == name):
        lead = Finding(SINGLE_POINT_OF_FAILURE, weakness["message"], severity=Severity.INFO, nodes=tuple(weakness["nodes"]))
        return _unlisted(node, "This is a note of the audit.", _as_problem(name, lead, (), evidence))
    return None


def _of_acceptance(node: Node, name: str, evidence: Evidence) -> ProblemDetailsJson | None:
    for acceptance in (acceptance for acceptance in stored_acceptances(node.view) if acceptance.id == name):
        text = acceptance_json(node.view, node.runner.engine.replica, acceptance)
        hint = "Run `pathmesh accept --list` for the details"
        check = node.view.config.san.get(acceptance.keys[0], {}).get(CHECK_OPTION)
        code = Code(check) if check else _ACCEPTED_CODES.get(acceptance.kind, SINGLE_POINT_OF_FAILURE)
        lead = Finding(code, text["message"], hint, Severity.INFO, nodes=tuple(text["nodes"]))
        remark = f"This was accepted on {text['by']} at {text['since']}: {text['reason']}"
        return _unlisted(node, remark, _as_problem(name, lead, (), evidence))
    return None


async def _announced(node: Node, name: str, evidence: Evidence) -> ProblemDetailsJson | None:
    """Search the IDs that `pathmesh accept` announces and takes before the status lists them."""
    weaknesses = weaknesses_by_problem(open_weaknesses(node.view, await all_weaknesses(node.view))).get(name)
    if not weaknesses:
        return None
    code = Code(weaknesses[0].code or SINGLE_POINT_OF_FAILURE)
    message = abbreviate_list([weakness.message for weakness in weaknesses], _MAX_LISTED)
    nodes = tuple(sorted({other for weakness in weaknesses for other in weakness.nodes}))
    lead = Finding(code, message, "Run `pathmesh audit` for the step", Severity.WARNING, nodes=nodes)
    remark = "The status does not list this warning while its LUNs are recovering or have another problem."
    return _unlisted(node, remark, _as_problem(name, lead, (), evidence))


def _absence(node: Node, name: str, fate: Fate | None) -> str:
    if fate is None:
        return f"no problem has the ID {name[:80]!r}, and this node remembers none that had it since its agent started"
    was = f"It was: {without_full_stop(fate.message)}"
    if fate.unknown_on:
        return f"problem {name} is not listed, but may persist, because {' and '.join(_unknown_reasons(node, fate.unknown_on))}. {was}"
    acceptances = (acceptance_json(node.view, node.runner.engine.replica, item) for item in stored_acceptances(node.view))
    may_be_accepted = any(not item["nodes"] or not set(item["nodes"]).isdisjoint(fate.nodes) for item in acceptances)
    return f"problem {name} {'ended or was accepted' if may_be_accepted else 'ended'} at {format_timestamp(fate.at)}. {was}"


def _unknown_reasons(node: Node, names: Sequence[str]) -> Iterator[str]:
    if in_maintenance := [name for name in names if name in node.view.maintenance()]:
        yield f"{abbreviate_list(in_maintenance, _MAX_LISTED)} {'is' if len(in_maintenance) == 1 else 'are'} in maintenance"
    if silent := [name for name in names if name not in in_maintenance]:
        yield f"the state of {abbreviate_list(silent, _MAX_LISTED)} is unknown"

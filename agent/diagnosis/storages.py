"""Diagnosis of a storage from the nodes' reports on its volume group or its iSCSI sessions. This module does no I/O."""

from collections.abc import Collection, Iterator, Mapping

import msgspec

from agent.diagnosis.cells import cell_findings, concerned
from apply.cells.storage import GroupDetail, SessionsDetail
from apply.volumes.vg_messages import in_words
from store.codes.entry import Code, Severity
from store.codes.finding import About, Finding, finding
from store.codes.storages import CHAP_FILE_REFUSED, LOGIN_FAILED, SESSION_MISSING, VG_ELSEWHERE, VG_MISSING
from store.codes.table import advice, explain
from store.health.matrix import CellState, Expectation, Judged, ShownCell


def judge_storage(name: str, shown: Mapping[str, ShownCell], expectation: Expectation, excluded: Collection[str]) -> Judged:
    """Diagnose one storage."""
    groups = {node: cell.cell.read(GroupDetail) for node, cell in shown.items() if cell.cell is not None}
    findings: list[Finding] = []
    for code, problem in cell_findings(
        About.STORAGE, name, shown, expectation, excluded, {node: group.flags for node, group in groups.items()}
    ).items():
        if code == SESSION_MISSING:
            findings += _sessions(name, shown, expectation, excluded)
        elif code == CHAP_FILE_REFUSED or SESSION_MISSING not in {reason for node in problem.nodes for reason in shown[node].reasons}:
            findings += _of_group(problem, groups)
    return Judged(shown, tuple(findings))


def _of_group(problem: Finding, groups: Mapping[str, GroupDetail]) -> Iterator[Finding]:
    """Split a finding by the facts that each node reports about the volume group.

    If another node has the volume group, the finding says so and does not advise creating it.
    """
    [name] = problem.ids
    present_on = sorted(node for node, group in groups.items() if group.size_bytes)
    nodes_by_text: dict[tuple[str, str], list[str]] = {}
    for node in problem.nodes:
        group, code = groups.get(node, GroupDetail()), problem.code
        if code == VG_MISSING and present_on:  # older versions cannot report VG_ELSEWHERE themselves
            group, code = msgspec.structs.replace(group, elsewhere=present_on), VG_ELSEWHERE
        text, hint = in_words(code, name, group)
        title = f"volume group {group.vg}: " if group.vg else ""
        nodes_by_text.setdefault((f"{title}{text}", hint or problem.hint), []).append(node)
    for (message, hint), nodes in nodes_by_text.items():
        yield problem._replace(message=message, hint=hint, nodes=tuple(nodes))


def _sessions(name: str, shown: Mapping[str, ShownCell], expectation: Expectation, excluded: Collection[str]) -> list[Finding]:
    """Return findings for failed logins, or for missing sessions if no login failed. Having no session at all is an error."""
    nodes_by_problem: dict[tuple[Code, Severity | None, str, str], list[str]] = {}
    for node, cell in concerned(shown, expectation, excluded):
        if SESSION_MISSING not in cell.reasons or cell.cell is None:
            continue
        detail = cell.cell.read(SessionsDetail)
        severity = Severity.ERROR if cell.state is CellState.MISSING else None
        if not detail.errors:
            message, hint = f"no session at {', '.join(detail.missing)}", advice(SESSION_MISSING, ID=name)
            nodes_by_problem.setdefault((SESSION_MISSING, severity, message, hint), []).append(node)
        for error in detail.errors:
            code = Code(error.code) if explain(error.code) else LOGIN_FAILED
            nodes_by_problem.setdefault((code, severity, error.message, error.hint), []).append(node)
    return [
        finding(code, message, hint, severity, about=About.STORAGE, ids=(name,), nodes=nodes)
        for (code, severity, message, hint), nodes in nodes_by_problem.items()
    ]

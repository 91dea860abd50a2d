"""Diagnosis of a storage from the nodes' reports on its volume group or its iSCSI sessions. This module does no I/O."""

from collections.abc import Collection, Iterator, Mapping

import msgspec

from agent.cluster.diagnosis.rows.cell_findings import cell_findings, unhealthy_cells
from apply.cells.storage import SessionsDetail, VolumeGroupDetail
from apply.volumes.vg_messages import change_hint, describe_vg_problem
from store.codes.advice import Advice, Hint
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import IO_HANGS
from store.codes.published import advice_from_text
from store.codes.storages import CHAP_FILE_REFUSED, LOGIN_FAILED, LVM_BLOCKED, SESSION_MISSING, VG_ELSEWHERE, VG_MISSING
from store.codes.table import advice_for, lookup_condition
from store.health.matrix import CellState, EffectiveCell, Expectation, RowDiagnosis


def diagnose_storage(name: str, cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> RowDiagnosis:
    """Diagnose one storage."""
    groups = {node: cell.cell.read(VolumeGroupDetail) for node, cell in cells.items() if cell.cell is not None}
    findings: list[Finding] = []
    cells = {node: _with_blocked_query(cell, groups.get(node)) for node, cell in cells.items()}
    flags = {node: [code for code in group.flags if code != LVM_BLOCKED] for node, group in groups.items()}
    problems = cell_findings(Subject.STORAGE, name, cells, expectation, excluded, flags)
    if VG_MISSING in problems and VG_ELSEWHERE in problems and any(group.size_bytes for group in groups.values()):
        # The nodes learn of a new volume group one after the other. It is the same problem on all of them.
        informed, uninformed = problems[VG_ELSEWHERE].nodes, problems.pop(VG_MISSING).nodes
        groups |= dict.fromkeys(uninformed, groups.get(informed[0], VolumeGroupDetail()))
        problems[VG_ELSEWHERE] = problems[VG_ELSEWHERE]._replace(nodes=tuple(sorted({*informed, *uninformed})))
    for code, problem in problems.items():
        if code == SESSION_MISSING:
            findings += _session_findings(name, cells, expectation, excluded)
        elif code == CHAP_FILE_REFUSED or SESSION_MISSING not in {reason for node in problem.nodes for reason in cells[node].reasons}:
            findings += _volume_group_findings(problem, groups)
    unknown = {
        node: msgspec.structs.replace(cell, state=CellState.UNKNOWN) for node, cell in cells.items() if cell.reasons == (LVM_BLOCKED,)
    }
    return RowDiagnosis({**cells, **unknown}, tuple(findings))


def _with_blocked_query(cell: EffectiveCell, group: VolumeGroupDetail | None) -> EffectiveCell:
    """Replace the reason `io-hangs` if the node reports that the hanging map is none of the group's own."""
    if group is None or LVM_BLOCKED not in group.flags:
        return cell
    return msgspec.structs.replace(cell, reasons=tuple(LVM_BLOCKED if code == IO_HANGS else code for code in cell.reasons))


def _volume_group_findings(problem: Finding, groups: Mapping[str, VolumeGroupDetail]) -> Iterator[Finding]:
    """Split a finding by the facts that each node reports about the volume group.

    If another node has the volume group, the finding mentions that node and does not advise creating it.
    """
    [name] = problem.ids
    present_on = sorted(node for node, group in groups.items() if group.size_bytes)
    nodes_by_text: dict[tuple[str, Hint], list[str]] = {}
    for node in problem.nodes:
        group, code = groups.get(node, VolumeGroupDetail()), problem.code
        if code in (VG_MISSING, VG_ELSEWHERE) and present_on:  # the node may not have the others' reports yet
            group, code = msgspec.structs.replace(group, elsewhere=present_on), VG_ELSEWHERE
        text, hint = describe_vg_problem(code, name, group)
        title = f"volume group {group.vg}: " if group.vg else ""
        nodes_by_text.setdefault((f"{title}{text}", hint or problem.advice), []).append(node)
    for (message, hint), nodes in nodes_by_text.items():
        yield problem._replace(message=message, advice=change_hint(problem.code, name, nodes, groups) or hint, nodes=tuple(nodes))


def _session_findings(name: str, cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> list[Finding]:
    """Return findings for failed logins, or for missing sessions if no login failed. Having no session at all is an error."""
    nodes_by_problem: dict[tuple[Code, Severity | None, str, Advice], list[str]] = {}
    for node, cell in unhealthy_cells(cells, expectation, excluded):
        if SESSION_MISSING not in cell.reasons or cell.cell is None:
            continue
        detail = cell.cell.read(SessionsDetail)
        severity = Severity.ERROR if cell.state is CellState.MISSING else None
        if not detail.errors:
            message, hint = f"no iSCSI session with portal {', '.join(detail.missing)}", advice_for(SESSION_MISSING, ID=name)
            nodes_by_problem.setdefault((SESSION_MISSING, severity, message, hint), []).append(node)
        for error in detail.errors:
            code = Code(error.code) if lookup_condition(error.code) else LOGIN_FAILED
            nodes_by_problem.setdefault((code, severity, error.message, advice_from_text(code, error.hint)), []).append(node)
    return [
        finding(code, message, hint, severity, about=Subject.STORAGE, ids=(name,), nodes=nodes)
        for (code, severity, message, hint), nodes in nodes_by_problem.items()
    ]

"""Diagnosis of a storage from the nodes' reports on its volume group, sessions or controllers. This module does no I/O."""

from collections.abc import Collection, Iterator, Mapping

import msgspec

from agent.cluster.diagnosis.rows.cell_findings import cell_findings, unhealthy_cells
from agent.cluster.diagnosis.rows.node_splits import split_by_node
from apply.cells.published_finding import merge_reports
from apply.cells.storage import ReportedLoginError, SessionsDetail, VolumeGroupDetail
from apply.volumes.vg_messages import change_hint, describe_vg_problem
from store.codes.advice import Advice
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import IO_HANGS
from store.codes.storages import CHAP_FILE_REFUSED, LOGIN_FAILED, LVM_BLOCKED, SESSION_MISSING, VG_ELSEWHERE, VG_MISSING
from store.codes.table import advice_for, lookup_condition
from store.health.matrix import CellState, EffectiveCell, Expectation, RowDiagnosis
from store.shell import shell_command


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
    findings += _note_findings(name, cells, excluded)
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

    def case_on(problem: Finding, node: str) -> Finding:
        group, code = groups.get(node, VolumeGroupDetail()), problem.code
        if code in (VG_MISSING, VG_ELSEWHERE) and present_on:  # the node may not have the others' reports yet
            group, code = msgspec.structs.replace(group, elsewhere=present_on), VG_ELSEWHERE
        text, hint = describe_vg_problem(code, name, group)
        case = problem._replace(message=text, advice=hint or problem.advice)
        return case.reworded("volume group {volume_group}: {message}", volume_group=group.vg) if group.vg else case

    for case in split_by_node(problem, case_on):
        yield case._replace(advice=change_hint(problem.code, name, case.nodes, groups) or case.advice)


def _session_findings(name: str, cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> list[Finding]:
    """Return findings for failed logins, or for missing sessions if no login failed. Having no session at all is an error."""
    reports: list[tuple[str, Finding]] = []
    for node, cell in unhealthy_cells(cells, expectation, excluded):
        if SESSION_MISSING not in cell.reasons or cell.cell is None:
            continue
        detail = cell.cell.read(SessionsDetail)
        severity = Severity.ERROR if cell.state is CellState.MISSING else None
        if not detail.errors:
            hint = _controller_advice(name, detail) if detail.is_nvme else advice_for(SESSION_MISSING, ID=name)
            reports.append((node, finding(SESSION_MISSING, detail.missing_text, hint, severity, about=Subject.STORAGE, ids=(name,))))
        for error in detail.errors:
            reports.append((node, _reported_finding(name, error, severity)))
    return merge_reports(reports)


def _reported_finding(name: str, error: ReportedLoginError, severity: Severity | None = None) -> Finding:
    code = Code(error.code) if lookup_condition(error.code) else LOGIN_FAILED
    item = finding(code, error.message, error.advice, severity, about=Subject.STORAGE, ids=(name,))
    return item._replace(parameters=error.to_finding().parameters)


def _controller_advice(name: str, detail: SessionsDetail) -> Advice:
    check = "Check that the node can reach the portal. The kernel runs one connect at a time, so this one may also wait for another portal"
    if detail.connects:
        return Advice.of(check)
    command = shell_command("pathmesh", "storage", "set", name, "connect=yes")
    return Advice.of(check, f"If no software connects the subsystem, run `{command}`")


def _note_findings(name: str, cells: Mapping[str, EffectiveCell], excluded: Collection[str]) -> Iterator[Finding]:
    """Yield the problems that the nodes report with existing controllers."""
    reports: list[tuple[str, Finding]] = []
    for node, cell in sorted(cells.items()):
        if node in excluded or cell.cell is None or cell.state is CellState.UNKNOWN:
            continue
        detail = cell.cell.read(SessionsDetail)
        for note in detail.notes or ():
            if note not in detail.errors and lookup_condition(note.code):
                reports.append((node, _reported_finding(name, note)))
    yield from merge_reports(reports)

"""Judges a storage by what its nodes tell of its volume group, or of its iSCSI sessions. Pure."""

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
    """The storage as it is to be shown."""
    groups = {node: cell.cell.read(GroupDetail) for node, cell in shown.items() if cell.cell is not None}
    told: list[Finding] = []
    for code, found in cell_findings(
        About.STORAGE, name, shown, expectation, excluded, {node: group.flags for node, group in groups.items()}
    ).items():
        if code == SESSION_MISSING:
            told += _sessions(name, shown, expectation, excluded)
        elif code == CHAP_FILE_REFUSED or SESSION_MISSING not in {reason for node in found.nodes for reason in shown[node].reasons}:
            told += _of_group(found, groups)
    return Judged(shown, tuple(told))


def _of_group(found: Finding, groups: Mapping[str, GroupDetail]) -> Iterator[Finding]:
    """With the facts that each node tells of the group; what another node has need not be made."""
    [name] = found.ids
    there = sorted(node for node, group in groups.items() if group.size_bytes)
    alike: dict[tuple[str, str], list[str]] = {}
    for node in found.nodes:
        group, code = groups.get(node, GroupDetail()), found.code
        if code == VG_MISSING and there:  # an older version cannot tell more
            group, code = msgspec.structs.replace(group, elsewhere=there), VG_ELSEWHERE
        words, hint = in_words(code, name, group)
        title = f"volume group {group.vg}: " if group.vg else ""
        alike.setdefault((f"{title}{words}", hint or found.hint), []).append(node)
    for (message, hint), nodes in alike.items():
        yield found._replace(message=message, hint=hint, nodes=tuple(nodes))


def _sessions(name: str, shown: Mapping[str, ShownCell], expectation: Expectation, excluded: Collection[str]) -> list[Finding]:
    """The logins that failed; without any the sessions that are missing. It is worse if there is none at all."""
    found: dict[tuple[Code, Severity | None, str, str], list[str]] = {}
    for node, cell in concerned(shown, expectation, excluded):
        if SESSION_MISSING not in cell.reasons or cell.cell is None:
            continue
        detail = cell.cell.read(SessionsDetail)
        severity = Severity.ERROR if cell.state is CellState.MISSING else None
        if not detail.errors:
            message, hint = f"no session at {', '.join(detail.missing)}", advice(SESSION_MISSING, ID=name)
            found.setdefault((SESSION_MISSING, severity, message, hint), []).append(node)
        for fault in detail.errors:
            code = Code(fault.code) if explain(fault.code) else LOGIN_FAILED
            found.setdefault((code, severity, fault.message, fault.hint), []).append(node)
    return [
        finding(code, message, hint, severity, about=About.STORAGE, ids=(name,), nodes=nodes)
        for (code, severity, message, hint), nodes in found.items()
    ]

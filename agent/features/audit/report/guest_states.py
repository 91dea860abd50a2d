"""The problems of libvirt's guests: one guest on several nodes, and a guest that an I/O error has paused."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.problems.sources import Contribution, Scope
from agent.features.audit.model.rival_mounts import Compared, DoubleMount, MountReport, MountReports, double_mounts
from apply.cells.audit.current_mounts import CurrentMount
from store.codes.finding import Finding, Subject, finding
from store.codes.guests import GUEST_PAUSED, GUEST_RUNNING_TWICE, STOP_OUTDATED_COPY
from store.errors import abbreviate_list

_MAX_LISTED = 6


class GuestStates:
    """The `ProblemSource`. No maintenance hides its problems."""

    def __init__(self) -> None:
        self._reports = MountReports(Compared.GUESTS)

    def __call__(self, scope: Scope) -> Contribution:
        reports = self._reports.read(scope.view)
        if not any(report.with_rivals or report.halted for report in reports.values()):
            return Contribution()
        doubles = double_mounts(reports, scope.view.fresh_nodes())
        # The step for a paused guest ends with resuming it, which must never be advised for one of two copies.
        copies = {side.token for double in doubles for side in double.mounters}
        halted = {node: [guest for guest in report.halted if guest.token not in copies] for node, report in reports.items()}
        luns = LunRows(scope.rows)
        findings = [_double_finding(double) for double in doubles]
        findings += [item for node in (*scope.nodes, *scope.in_maintenance) for item in _paused_findings(node, halted.get(node, ()), luns)]
        last_findings = [item for node in scope.silent for item in _paused_findings(node, halted.get(node, ()), luns)]
        return Contribution(findings, undecided_nodes=_starting_rivals(scope.nodes, reports), last_findings=last_findings)


def _starting_rivals(nodes: Sequence[str], reports: Mapping[str, MountReport]) -> list[str]:
    rivals = {rival.node for report in reports.values() for guest in report.with_rivals for rival in guest.rivals}
    return [node for node in nodes if node in rivals and reports[node].facts is None]


def _double_finding(double: DoubleMount) -> Finding:
    sides = double.mounters
    names = " and ".join(dict.fromkeys(side.target for side in sides))
    places = abbreviate_list([f"{side.node} (paused)" if side.read_only else side.node for side in sides], _MAX_LISTED)
    message, nodes = "data at risk: VM {guest} runs on {places} with the same disk", [side.node for side in sides]
    item = finding(GUEST_RUNNING_TWICE, message, about=Subject.LUN, ids=[double.lun], nodes=nodes, guest=names, places=places)
    return item._replace(guests=tuple((side.node, side.target) for side in sides))


def _paused_findings(node: str, guests: Sequence[CurrentMount], luns: LunRows) -> Iterator[Finding]:
    """Yield a finding for each LUN, with all of its paused guests. The outdated copies have another step, and so their own finding."""
    names_by_case: dict[tuple[str, bool], list[str]] = defaultdict(list)
    for guest in guests:
        for wwid in _suspected_luns(node, guest, luns):
            names_by_case[wwid, bool(guest.co_writers)].append(guest.target)
    for (wwid, is_outdated), names in sorted(names_by_case.items()):
        names.sort()
        message = ("VM {guest} is" if len(names) == 1 else "VMs {guest} are") + " paused after an I/O error"
        advice = STOP_OUTDATED_COPY if is_outdated else ""
        item = finding(
            GUEST_PAUSED, message, advice, about=Subject.LUN, ids=[wwid], nodes=[node], guest=abbreviate_list(names, _MAX_LISTED)
        )
        yield item._replace(guests=tuple((node, name) for name in names))


def _suspected_luns(node: str, guest: CurrentMount, luns: LunRows) -> Sequence[str]:
    """Return the guest's LUNs that serve no I/O, so that the outage stays one problem. Without an outage, return all of them."""
    dead = []
    for wwid in guest.halted_on:
        findings = luns.by_wwid[wwid].findings if wwid in luns.by_wwid else ()
        if any(item.code in TAKES_DISK and node in item.nodes for item in findings):
            dead.append(wwid)
    return dead or guest.halted_on

"""The part of a write's response that lists the guests and files whose name in /dev/mapper the write changes."""

from collections.abc import Collection

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import CellsSnapshot, ReportedCells
from agent.edits.names.checks import rename_warnings
from agent.edits.renames import Renames, local_name_warnings, unchecked_notes, user_warnings
from agent.edits.write_result import WriteResult
from agent.host.new_polls import poll_all_nodes
from agent.node import Node
from agent.responses.writes import WriteJson
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts
from apply.config.message_aliases import findings_with_aliases
from store.codes.finding import Finding
from store.codes.finding_json import ProblemJson
from store.document import WWID_PREFIX
from store.health.cells import AUDIT_FACTS
from store.threads import run_in_worker

NO_REPORT = "the node has no current report"
OLD_REPORT = "the node's report can be several minutes old"


async def add_name_warnings(node: Node, result: WriteResult, body: WriteJson) -> None:
    """Add the warnings about names to the response of a write, and drop those that announce a rename which no node will make."""
    warnings = await used_name_warnings(node, result)
    renames = result.renames.with_local_names(node.view)
    unchanged = {WWID_PREFIX + change.wwid for change in renames.changes if renames.leaves_all_names(change)}
    valid = [warning for warning in body["warnings"] if warning["code"] != "alias-changed" or warning["key"] not in unchanged]
    body["warnings"] = [*valid, *warnings]


async def used_name_warnings(node: Node, result: WriteResult) -> list[ProblemJson]:
    """Return the warnings for a write or a dry run. The write is already complete, so only its client waits for the nodes.

    Only a rename, or a name that a host may generate, asks the nodes to read again. That takes a scan on every node, which would slow
    down adding many LUNs one by one.
    """
    view, renames = node.view, result.renames
    if not renames.changes:
        return []
    current: Collection[str] = view.fresh_nodes()
    if renames.refreshed is not None:
        current = renames.refreshed
    elif renames.renames_a_map or renames.with_local_names(view).generated or any(_is_starting(view, name) for name in current):
        current = await refresh_names(node)
    cells = CellsSnapshot(view)
    fresh = view.fresh_nodes()
    renames = renames.with_local_names(cells)
    findings = await run_in_worker(lambda: [*rename_warnings(renames, cells), *findings_for(renames, cells, fresh, current)])
    before = {WWID_PREFIX + lun.wwid: {"alias": lun.alias} for lun in result.luns if lun.alias}
    return [finding.problem_json() for finding in findings_with_aliases(findings, before, result.after)]


def _is_starting(view: ClusterView, name: str) -> bool:
    cell = view.cell(name, AUDIT_FACTS, NameFacts.SUBJECT)
    return cell is not None and cell.detail.get("facts") is None


async def refresh_names(node: Node) -> Collection[str]:
    """Ask the nodes to read their facts again, and return those that did."""
    return await poll_all_nodes(node.view, node.host)


def findings_for(renames: Renames, cells: ReportedCells, fresh: Collection[str], current: Collection[str]) -> list[Finding]:
    """Return the findings. The users that an outdated report lists still count."""
    facts, reasons = {}, {}
    for name in filter(renames.concerns, renames.maps):
        reading = read_facts(cells.cell(name, AUDIT_FACTS, NameFacts.SUBJECT), NameFacts)
        facts[name] = reading.facts or NameFacts()
        if name not in fresh:
            reasons[name] = NO_REPORT
        elif reason := reading.error or facts[name].unknown:
            reasons[name] = reason
        elif name not in current:
            reasons[name] = OLD_REPORT
    return [*local_name_warnings(renames), *user_warnings(renames, facts), *unchecked_notes(reasons)]

"""The members that run a version from before the previous release, and the one refusal of what such a version does unsafely.

Nothing else in the code knows of these versions. They may take a name from a map that needs it, and write to or retire a LUN without the
present checks.
"""

import re
from collections.abc import Iterable

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.node_facts import NodeFacts
from store.codes.advice import Hint
from store.codes.cluster import NODE_TOO_OLD
from store.codes.table import hint_for
from store.errors import UsageError, abbreviate_list
from store.health.cells import NODE_FACTS

OLDEST_BUILD = "0.2.20270110012529"
"""The version of commit 10e54279."""
_BUILD = re.compile(r"0\.2\.[0-9]{14}")
_MAX_NAMED = 8


def is_too_old(cells: ReportedCells, node: str) -> bool:
    """Return whether a node's last report is from such a version. A node without a report is unknown, and not too old."""
    cell = cells.cell(node, NODE_FACTS, "node")
    if cell is None:
        return False
    facts = cell.read(NodeFacts)
    if not facts.series:
        return True
    # A source tree has no time in its version, so it counts as the release of its series.
    build = _BUILD.match(facts.version or "")
    return build is not None and build[0] < OLDEST_BUILD


def refuse_if_too_old(cells: ReportedCells, nodes: Iterable[str], action: str, hint: Hint = "") -> None:
    """Raise `UsageError` if one of the nodes is too old. `action` completes "too old to"."""
    if too_old := [node for node in sorted(nodes) if is_too_old(cells, node)]:
        message = f"the version of Pathmesh on {abbreviate_list(too_old, _MAX_NAMED)} is too old to {action} safely"
        raise UsageError(message, code=NODE_TOO_OLD, hint=hint or hint_for(NODE_TOO_OLD))

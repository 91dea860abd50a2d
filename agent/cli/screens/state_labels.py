"""The state of a LUN, a subsystem or a namespace on a screen. It must not be just "healthy" beside a problem of the same disk."""

from collections.abc import Iterable, Mapping
from typing import Any

from agent.cli.terminal.output import ColouredCell, printable_line

_Json = Mapping[str, Any]
_STYLES = {"error": "failed", "warning": "degraded"}


class StateLabels:
    """The labels for the rows of one document, given its findings. With a `node`, only the findings on that node count."""

    def __init__(self, findings: Iterable[_Json], node: str | None = None) -> None:
        self._worst: dict[str, _Json] = {}
        for item in sorted(findings, key=lambda item: item.get("severity") != "error"):
            if item.get("severity") in _STYLES and (node is None or node in item["nodes"]):
                for name in item.get("ids") or item.get("luns") or ():
                    self._worst.setdefault(name, item)

    def problem_of(self, row: _Json) -> ColouredCell | None:
        """Return the label of a row whose paths are healthy although it has a problem, or else None."""
        names = [row.get("wwid") or row.get("nqn"), *(namespace["wwid"] for namespace in row.get("namespaces", ()))]
        findings = [self._worst[name] for name in names if name in self._worst]
        if not findings or not _has_healthy_paths(row):
            return None
        worst = min(findings, key=lambda item: item["severity"] != "error")
        return ColouredCell(f"paths up, but {printable_line(worst['code'])}", _STYLES[worst["severity"]])

    def of(self, row: _Json) -> ColouredCell:
        """Return the label of a row, which is usually its state."""
        state = str(row.get("state", "unknown"))
        return self.problem_of(row) or ColouredCell(state, state)


def _has_healthy_paths(row: _Json) -> bool:
    if row.get("state") == "degraded" and row.get("nodes"):  # the problem itself may have lowered the state
        return all(cell.get("state") == "healthy" for cell in row["nodes"].values())
    return row.get("state") == "healthy"

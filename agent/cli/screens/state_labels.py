"""The state of a LUN, a subsystem or a namespace on a screen. It must not be just "healthy" beside a problem of the same disk."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, cast

from agent.cli.terminal.output import ColouredCell, printable_line

if TYPE_CHECKING:
    from agent.cli.screens.documents import DiskRow, ShownLun
    from agent.responses.status import SubsystemJson
    from store.codes.finding_json import FindingJson


_STYLES = {"error": "failed", "warning": "degraded"}


class StateLabels:
    """The labels for the rows of one document, given its findings. With a `node`, only the findings on that node count."""

    def __init__(self, findings: "Iterable[FindingJson]", node: str | None = None) -> None:
        self._worst: dict[str, FindingJson] = {}
        for item in sorted(findings, key=lambda item: item["severity"] != "error"):
            if item["severity"] in _STYLES and (node is None or node in item["nodes"]):
                for name in item["ids"] or item.get("luns") or ():
                    self._worst.setdefault(name, item)

    def problem_of(self, row: "DiskRow") -> ColouredCell | None:
        """Return the label of a row whose paths are healthy although it has a problem, or else None."""
        if "nqn" in row:
            subsystem = cast("SubsystemJson", row)
            names = [subsystem["nqn"], *(namespace["wwid"] for namespace in subsystem["namespaces"])]
        else:
            names = [cast("ShownLun", row)["wwid"]]
        findings = [self._worst[name] for name in names if name in self._worst]
        if not findings or not _has_healthy_paths(row):
            return None
        worst = min(findings, key=lambda item: item["severity"] != "error")
        return ColouredCell(f"paths up, but {printable_line(worst['code'])}", _STYLES[worst["severity"]])

    def of(self, row: "DiskRow") -> ColouredCell:
        """Return the label of a row, which is usually its state."""
        state = row["state"]
        return self.problem_of(row) or ColouredCell(state, state)


def _has_healthy_paths(row: "DiskRow") -> bool:
    if row["state"] == "degraded" and row["nodes"]:  # the problem itself may have lowered the state
        return all(cell["state"] == "healthy" for cell in row["nodes"].values())
    return row["state"] == "healthy"

"""The code that refuses, withholds or doubts, and the list of its conditions that need no test."""

import json
import tomllib
from collections.abc import Iterable
from pathlib import Path

from scripts.mutation.conditions import Condition

GUARDS = (
    "agent/cluster/san/checks",
    "agent/edits",
    "apply/reconcile",
    "apply/tasks",
    "apply/volumes/activation",
    "apply/volumes/names",
    "store/replica",
)
_REPORTS = (
    "agent/edits/diff.py",
    "agent/edits/draft_preview.py",
    "agent/edits/error_positions.py",
    "agent/edits/history/",
    "agent/edits/write_result.py",
)
"""The parts of these folders that only describe a write."""
SURVIVORS = "scripts/mutation/survivors.toml"


def modules_in(root: Path, paths: Iterable[Path]) -> list[str]:
    """Return the files among these paths, and the modules in the folders among them, relative to `root`."""
    modules = set()
    for path in paths:
        if path.is_file():
            modules.add(str(path.relative_to(root)))
            continue
        below = (str(file.relative_to(root)) for file in path.rglob("*.py"))
        modules.update(module for module in below if not module.startswith(_REPORTS))
    return sorted(modules)


def listed_survivors(root: Path) -> dict[tuple[str, str], str]:
    """Return the reasons in the list, by the file and the name of the condition."""
    tables = tomllib.loads((root / SURVIVORS).read_text())
    return {(file, name): reason for file, reasons in tables.items() for name, reason in reasons.items()}


def entry_of(condition: Condition) -> str:
    """Return a condition's key as the list spells it."""
    return json.dumps(condition.name, ensure_ascii=False)

"""No text that reaches the web page names an option without its command, if the page has its own control for that option."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from store.codes.table import CODE_TABLE

ROOT = Path(__file__).parents[3]
CONTROLS = "array|canary|dead|dry-run|even-if-unsafe|expires|ignore-node|node|pvresize|reason|soak|value|wait|with-volumes"
BARE_OPTION = re.compile(rf"(?:\w,? |`)--(?:{CONTROLS})(?![\w-])")
NOT_ON_THE_PAGE = {
    "agent/api/operations/audit.py": "the page accepts through /v1/acceptances",
    "agent/api/operations/san/checks.py": "the same",
    "agent/edits/san_confirmations.py": "the page confirms no labels",
    "agent/reports/san/maintenance_check.py": "the page shows the refusal's `check` with a checkbox",
    "store/codes/storages.py": "`users-unknown` refuses `storage create-vg`, and has another step in a resize",
}


def texts_of(file: Path) -> Iterator[str]:
    """Yield the strings of a module, without docstrings. The values of an f-string become `{}`."""
    skipped: set[ast.AST] = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Expr):
            skipped.add(node.value)
        elif isinstance(node, ast.JoinedStr):
            skipped.update(node.values)
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in skipped:
            yield node.value


def has_bare_option(text: str) -> bool:
    return BARE_OPTION.search(re.sub(r"`(?:pathmesh|lun|iscsiadm|\{\})[^`]*(?:`|$)|^pathmesh .*", "", text)) is not None


def test_no_step_of_the_table_has_a_bare_option() -> None:
    assert [code for code, entry in CODE_TABLE.items() if has_bare_option(entry.advice.text)] == ["users-unknown"]


def test_no_other_text_of_the_agent_has_one() -> None:
    files = [file for package in ("agent", "apply", "store") for file in (ROOT / package).rglob("*.py")]
    of_the_agent = [file for file in files if file.relative_to(ROOT).parts[1] not in ("cli", "demo") and "--" in file.read_text()]
    found = {str(file.relative_to(ROOT)): text for file in of_the_agent for text in texts_of(file) if has_bare_option(text)}
    assert found.keys() == NOT_ON_THE_PAGE.keys(), found

"""The modules that the agent loads at its start, and those that it loads later.

An import hangs while the root file system is on the failed SAN, and finds other files after an upgrade. The agent must therefore
import nothing after the start. On the other hand, a loaded module uses memory on every host.
"""

import ast
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scripts.cluster.patience import patient
from scripts.revisions import CHECKOUT, PACKAGES

pytestmark = pytest.mark.slow

NEVER_AT_THE_START = (
    "agent.cli",
    "agent.demo",
    "agent.features.alerts",
    "agent.web.app",
    "alembic",
    "apply.simulated",
    "apprise",
    "cryptography",
    "smtplib",
    "sqlalchemy.orm",
)
IMPORTED_DURING_THE_START = {
    "agent.base.statedir.backup_format",
    "agent.web.app",
    "agent.web.page",
    "alembic",
    "alembic.config",
    "alembic.script",
    "pyudev",
}
"""Functions import these modules while the agent starts, if the host, the settings or the state directory need them."""
IMPORTED_FOR_A_REJECTED_SIGNATURE = {"cryptography.exceptions", "cryptography.hazmat.primitives.asymmetric.ed25519"}
"""OpenSSL takes 6 MB, and no sound member sends a signature that libsodium rejects."""

_PROGRAM = """
import json, sys
def loaded():
    return {name: getattr(module, "__file__", None) for name, module in sys.modules.items()}
import agent.main
plain = loaded()
import agent.features.alerts.loop
print(json.dumps([plain, loaded()]))
"""
Loaded = dict[str, str | None]
"""The files of the loaded modules by name."""


@pytest.fixture(scope="module")
def loaded() -> tuple[Loaded, Loaded]:
    """Return the modules of an agent without alerts, and those of an agent with alerts."""
    plain, with_alerts = json.loads(subprocess.check_output([sys.executable, "-c", _PROGRAM], cwd=CHECKOUT, timeout=patient(60)))
    return plain, with_alerts


def _imports_in_functions(file: Path) -> set[str]:
    source = file.read_text()
    if not re.search(r"^ +(import|from \S+ import) ", source, re.MULTILINE):
        return set()  # parsing all modules would take seconds
    names = set()
    functions = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    for function in functions:
        for node in ast.walk(function):
            if isinstance(node, ast.Import):
                names.update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                names.add(node.module)
    return names


def test_the_agent_starts_without_the_modules_that_it_may_never_use(loaded: tuple[Loaded, Loaded]) -> None:
    plain, _ = loaded
    assert [name for name in NEVER_AT_THE_START if name in plain] == []


def test_only_the_listed_modules_are_imported_by_functions(loaded: tuple[Loaded, Loaded]) -> None:
    _, modules = loaded
    in_functions = set()
    for name, file in modules.items():
        if file is not None and name.partition(".")[0] in PACKAGES:
            in_functions |= _imports_in_functions(Path(file))
    listed = IMPORTED_DURING_THE_START | IMPORTED_FOR_A_REJECTED_SIGNATURE
    assert in_functions - modules.keys() - listed == set()


def test_the_codec_for_host_names_is_loaded_before_the_first_lookup(loaded: tuple[Loaded, Loaded]) -> None:
    plain, _ = loaded
    assert "encodings.idna" in plain


def test_decoding_a_file_imports_nothing() -> None:
    program = """
import sys, agent.main
from store.text_decoding import read_text
before = set(sys.modules)
for data in (b"a", b"\\xef\\xbb\\xbfa", b"K\\xf6ln", b"\\xff\\xfea\\0", b"\\xfe\\xff\\0a"):
    read_text(data)
print(*set(sys.modules) - before)
"""
    assert subprocess.check_output([sys.executable, "-c", program], cwd=CHECKOUT, timeout=patient(60)).split() == []

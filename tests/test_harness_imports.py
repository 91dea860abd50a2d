"""No module imports a test file or a conftest.py, so that editing one test file cannot break another."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]

# Parsing every file would take seconds.
IMPORT_STATEMENT = re.compile(r"^ *(?:from [\w.]+ )?import (?:\([^)]*\)|[^#\n]*)", re.MULTILINE)
DOTTED_NAME = re.compile(r"tests(?:\.\w+)+")
TEST_MODULE = re.compile(r"\b(?:test_\w+|conftest)\b")

MAY_NAME_TEST_MODULES = {
    "scripts/comparison/helpers.py",  # It finds the harnesses of earlier commits.
    "tests/test_harness_imports.py",  # It has the samples below.
    "tests/test_quick_run.py",  # It reads the marks of tests.
}


def imported_test_modules(source, *, by_string=True):
    """Return the test modules in import statements and, with `by_string`, in dotted names anywhere in the source."""
    references = IMPORT_STATEMENT.findall(source)
    if by_string:
        references += DOTTED_NAME.findall(source)
    return set(TEST_MODULE.findall(" ".join(references)))


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("from tests.agent.conftest import lone", {"conftest"}),
        ("import conftest", {"conftest"}),
        ("from tests.agent import (\n    pasting,\n    test_versions as versions,\n)", {"test_versions"}),
        ("def helper():\n    from .test_loop import cluster", {"test_loop"}),
        ("import_module('tests.agent.test_versions')", {"test_versions"}),
        ("monkeypatch.setattr('tests.agent.conftest.lone', None)", {"conftest"}),
        ("from tests.support.nodes import latest_node  # See tests/agent/test_versions.py.", set()),
    ],
)
def test_each_form_of_import_is_found(source, expected):
    assert imported_test_modules(source) == expected


@pytest.mark.parametrize("folder", ["scripts", "tests"])
def test_no_module_imports_a_test_file_or_a_conftest(folder):
    files = sorted((ROOT / folder).rglob("*.py"))
    assert files
    offenders = {}
    for file in files:
        name = str(file.relative_to(ROOT))
        imported = imported_test_modules(file.read_text(encoding="utf-8"), by_string=name not in MAY_NAME_TEST_MODULES)
        if imported:
            offenders[name] = imported
    assert not offenders, "Move the shared code to tests/support, or to a module beside its users."

"""The lock files: they satisfy `pyproject.toml` and contain only packages, versions and hashes."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
BASE = [*PROJECT["project"]["dependencies"], *PROJECT["build-system"]["requires"]]
TEST = [*BASE, *PROJECT["project"]["optional-dependencies"]["test"]]
DOCS = [*BASE, *PROJECT["project"]["optional-dependencies"]["docs"]]


def locked(name):
    text = (ROOT / "packaging" / name).read_text()
    lines = [line for line in text.replace("\\\n", "").splitlines() if not line.startswith("#")]
    found = {}
    for line in lines:
        wanted, *hashes = line.split("--hash=")
        assert hashes and all(re.fullmatch(r"sha256:[0-9a-f]{64}\s*", each) for each in hashes), line[:80]
        requirement = Requirement(wanted)
        (pinned,) = requirement.specifier
        assert requirement.url is None and pinned.operator == "==", line[:80]
        found[requirement.name] = pinned.version
    return found


@pytest.mark.parametrize(("name", "wanted"), [("requirements.txt", BASE), ("requirements-test.txt", TEST), ("requirements-docs.txt", DOCS)])
def test_the_lock_fits_the_project(name, wanted):
    versions = locked(name)
    for requirement in map(Requirement, wanted):
        assert requirement.specifier.contains(versions[requirement.name]), f"{requirement}: run ./scripts/lock"


def test_the_script_makes_every_lock_file():
    made = re.findall(r"^lock \S+ (\S+)", (ROOT / "scripts/lock").read_text(), re.MULTILINE)
    assert sorted(made) == sorted(file.name for file in ROOT.glob("packaging/requirements*.txt"))


def test_both_locks_have_the_same_versions():
    assert locked("requirements.txt").items() <= locked("requirements-test.txt").items()


def test_the_standalone_builds_get_the_tested_versions_with_apprise():
    notify = locked("requirements-notify.txt")
    assert locked("requirements.txt").items() <= notify.items() <= locked("requirements-test.txt").items() and "apprise" in notify


@pytest.mark.parametrize("file", ["requirements-docs.txt", "requirements-client.txt", "requirements-coverage.txt"])
def test_an_extra_changes_no_tested_version(file):
    extra = locked(file)
    test = locked("requirements-test.txt")
    assert locked("requirements.txt").items() <= extra.items()
    assert {name: version for name, version in extra.items() if test.get(name, version) != version} == {}


def test_the_fuzzer_is_locked_separately_from_the_test_dependencies():
    versions = locked("requirements-fuzz.txt")
    assert versions.pop("atheris") and versions == locked("requirements.txt")
    assert "atheris" not in locked("requirements-test.txt")


def test_the_other_runs_do_not_install_coverage():
    assert [file.name for file in ROOT.glob("packaging/requirements*.txt") if "coverage" in locked(file.name)] == [
        "requirements-coverage.txt"
    ]

"""`scripts/compare` with real workers, on this tree and on altered copies of it."""

import os
import shutil
import subprocess
import tempfile
from importlib import import_module
from pathlib import Path

import pytest

from scripts.comparison import trees
from scripts.comparison.cli import compare, main
from scripts.comparison.differences import Kind
from scripts.comparison.helpers import LOCATIONS, helper
from scripts.comparison.scenarios import file_host
from scripts.comparison.scenarios.catalogue import SCENARIOS
from scripts.comparison.scenarios.scenario import Scenario
from scripts.comparison.worker import play
from scripts.revisions import CHECKOUT, PACKAGES, extract_revision


@pytest.fixture
def directory():
    """A directory whose name is short enough for the sockets in it."""
    with tempfile.TemporaryDirectory(prefix="cmp-") as name:
        yield Path(name)


def altered_tree(directory, replacements):
    """Return a tree of links to the files of this one, in which these texts of the product are replaced."""
    tree = directory / "tree"
    for folder in (*PACKAGES, "scripts", "tests"):
        shutil.copytree(CHECKOUT / folder, tree / folder, copy_function=os.symlink)
    for old, new in replacements.items():
        files = [file for file in tree.glob("agent/**/*.py") if old in file.read_text()]
        assert files, f"the product no longer contains {old}"
        for file in files:
            text = file.read_text()
            file.unlink()
            file.write_text(text.replace(old, new))
    return tree


def changes_of(comparison):
    return [difference.change for group in comparison.groups.values() for difference in group]


def run_script(revision, *scenarios, directory):
    """Run the command as a user does, and check that it leaves nothing behind."""
    if subprocess.run(["git", "cat-file", "-e", revision], cwd=CHECKOUT, capture_output=True, check=False).returncode:
        pytest.skip(f"{revision} is not in the git history")
    command = [CHECKOUT / "scripts/compare", revision, *scenarios]
    result = subprocess.run(command, env=os.environ | {"TMPDIR": str(directory)}, capture_output=True, text=True, check=False)
    assert not list(directory.iterdir())
    return result


def test_the_scenarios_are_listed(capsys):
    assert main(["--list"]) == 0
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == list(SCENARIOS)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [([], "name the commit"), (["no-such-tag"], "no-such-tag is not in the git history"), (["HEAD", "nodes", "fc"], "matches 'fc'")],
)
def test_a_usage_error_names_its_cause_and_leaves_nothing(arguments, message, capsys, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(SystemExit, match="2"):
        main(arguments)
    assert message in capsys.readouterr().err and not list(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("name", LOCATIONS)
def test_each_helper_is_at_its_newest_location(name):
    assert helper(name) is getattr(import_module(LOCATIONS[name][0]), name)


def test_a_helper_that_cannot_be_imported_is_not_replaced_by_an_older_one(monkeypatch, tmp_path):
    (tmp_path / "broken_helper.py").write_text("import no_such_module")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(LOCATIONS, "Path", ["absent.helper", "pathlib"])
    assert helper("Path") is Path
    monkeypatch.setitem(LOCATIONS, "Path", ["broken_helper", "pathlib"])
    with pytest.raises(ModuleNotFoundError, match="no_such_module"):
        helper("Path")


def test_the_audit_is_not_compared_without_systemds_generator(monkeypatch, tmp_path):
    monkeypatch.setattr(file_host, "_FSTAB_GENERATOR", tmp_path / "absent")
    [failure] = play(SCENARIOS["audit-host"], tmp_path).failures
    assert "Install systemd" in failure


def test_a_crash_after_the_last_answer_is_a_failure(tmp_path):
    def crash(recorder):
        recorder.begin("healthy")
        recorder.document("status", {})
        raise KeyError("n4")

    [failure] = play(Scenario("crash", "", crash), tmp_path).failures
    assert "test_compare.py" in failure and "KeyError: 'n4'" in failure


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "reason"), [("raise SystemExit('no luck')", "status 1. no luck"), ("import signal; signal.pause()", "within")]
)
def test_a_worker_that_dies_or_hangs_fails_its_scenarios(code, reason, directory, monkeypatch):
    (directory / "scripts.py").write_text(code)  # the first module that the worker imports from the tree
    if reason == "within":
        monkeypatch.setattr(trees, "SCENARIO_SECONDS", 0.1)
    with trees.playing(directory, ["audit-host", "nodes"], directory / "results", directory) as worker:
        assert reason in worker.recording("audit-host").failures[0]
        assert worker.recording("nodes").failures


@pytest.mark.slow
def test_a_changed_hint_a_changed_id_a_missing_key_and_a_missing_helper_are_reported(directory):
    hint = {"Add `_netdev` to the entry's options": "Append `_netdev` to the entry's options"}
    tree = altered_tree(directory, hint | {'identify("audit"': 'identify("other"', '"version": __version__,': ""})
    (tree / "tests/agent/features/audit/layers/network_host.py").unlink()
    comparison = compare({"this": CHECKOUT, "altered": tree}, ["audit-host", "audit-network"], directory)

    changes = changes_of(comparison)
    assert {change.path for change in changes if change.essence == ("Add -> Append",)} >= {".checks[].warnings[].cure", "output"}
    assert {(change.kind, change.path) for change in changes} >= {(Kind.VALUE, ".checks[].warnings[].id"), (Kind.KEY, ".version")}
    [reason] = comparison.failures["audit-network"]
    assert reason.startswith("altered: it cannot be set up: NetworkHost") and list(comparison.failures) == ["audit-network"]


@pytest.mark.nightly
def test_a_cluster_equals_itself(directory):
    comparison = compare({"first": CHECKOUT, "second": CHECKOUT}, ["nvme-standby"], directory)
    assert comparison.is_equal, "\n".join(comparison.lines())


@pytest.mark.slow
@pytest.mark.parametrize("name", ["audit-lvm", "audit-nvme", "sequence-flapping"])
def test_the_other_kinds_of_scenario_still_fit_the_helpers(name, directory):
    recording = play(SCENARIOS[name], directory)
    assert recording.count and not recording.failures


@pytest.mark.nightly
def test_the_tree_equals_itself_in_all_scenarios(directory):
    comparison = compare({"first": CHECKOUT, "second": CHECKOUT}, list(SCENARIOS), directory)
    assert comparison.is_equal, "\n".join(comparison.lines())


@pytest.mark.nightly
def test_the_command_compares_a_commit_with_the_work_tree(directory):
    result = run_script("d771efaf", "audit-host", "audit-nvme", directory=directory)
    assert result.returncode == 1 and "JSON key added" in result.stdout and "d771efaf: it cannot be set up" in result.stdout


@pytest.mark.nightly
def test_the_release_that_failed_55_correct_mounts_differs_from_the_one_before(directory):
    releases = {revision: directory / revision for revision in ("d771efaf", "70db8ba6")}
    for revision, tree in releases.items():
        try:
            extract_revision(revision, tree)
        except OSError as error:
            pytest.skip(str(error))
    comparison = compare(releases, ["large-mounts"], directory)
    assert not comparison.failures
    assert {difference.step for difference in comparison.groups[Kind.STATUS, ("0", "1")]} == {"55 correct mounts"}

"""The comparison of benchmark rows with an earlier revision."""

import contextlib
import json
import os
import subprocess

import pytest

from scripts.benchmarks.support.baseline import Baseline
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import PATHMESH


def baseline_that_reports(directory, result):
    """Return a baseline whose benchmark writes `result` and exits as if it had missed a target."""
    script = directory / "scripts" / "benchmarks" / "run.py"
    script.parent.mkdir(parents=True)
    (directory / "scripts" / "__init__.py").touch()
    script.write_text(f"import pathlib, sys\npathlib.Path(sys.argv[3]).write_text({json.dumps(result)!r})\nsys.exit(1)\n")
    return Baseline("abc123", directory)


def test_rows_get_the_median_of_the_revisions_row_of_the_same_name(tmp_path):
    baseline = baseline_that_reports(tmp_path, {"failed": [], "rows": [{"name": "b", "median": 10}, {"name": "a", "median": 100}]})
    rows = [ResultRow(name, "ms", (1.0,)) for name in ("a", "b", "new")]
    assert [row.baseline for row in baseline.add_to(rows, "idle", quick=True)] == [100, 10, None]


def test_the_versions_take_turns_in_changing_order_and_each_with_its_own_code(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", "current")
    baseline, calls = Baseline("abc123", tmp_path), []

    def run(subject):
        calls.append(subject)
        assert os.environ["PYTHONPATH"] == subject
        return len(calls)

    with baseline.both(lambda: contextlib.nullcontext(os.environ["PYTHONPATH"])) as subjects:
        assert subjects == ("current", str(tmp_path))
        assert baseline.alternate(subjects, run, 3) == ((1, 4, 5), (2, 3, 6))


@pytest.mark.parametrize("baseline_first", [False, True])
def test_either_version_can_start_first_and_the_current_one_is_yielded_first(tmp_path, monkeypatch, baseline_first):
    monkeypatch.setenv("PYTHONPATH", "current")
    started = []

    def start():
        started.append(os.environ["PYTHONPATH"])
        return contextlib.nullcontext(started[-1])

    with Baseline("abc123", tmp_path).both(start, baseline_first=baseline_first) as subjects:
        assert subjects == ("current", str(tmp_path))
    assert started == ([str(tmp_path), "current"] if baseline_first else ["current", str(tmp_path)])


def test_a_benchmark_that_fails_at_the_baseline_is_an_error(tmp_path):
    with pytest.raises(OSError, match="failed at the baseline abc123"):
        baseline_that_reports(tmp_path, {"failed": ["idle"], "rows": []}).add_to([], "idle", quick=True)


def test_an_unknown_revision_is_an_error(tmp_path):
    with pytest.raises(OSError, match="no-such-revision is not in the git history"):
        Baseline("no-such-revision", tmp_path / "code").add_to([], "idle", quick=True)


def test_commands_run_the_code_of_the_baseline_only_while_it_is_activated(tmp_path):
    (tmp_path / "agent").mkdir()
    (tmp_path / "agent" / "__init__.py").touch()
    (tmp_path / "agent" / "cli.py").write_text("def main(): print('earlier')")
    with Baseline("abc123", tmp_path).activated():
        assert subprocess.check_output([PATHMESH, "--version"]) == b"earlier\n"
    assert b"earlier" not in subprocess.check_output([PATHMESH, "--version"])

"""`scripts/fuzz`: evaluating a run and replaying a saved input."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from scripts.fuzzing.cli import main, parse_fuzzer_output
from scripts.fuzzing.targets import TARGETS, FuzzTarget


def test_only_a_completed_run_passes() -> None:
    log = "#12345\tDONE   cov: 80 ft: 99 corp: 9/1Kb\n"
    assert parse_fuzzer_output("join", 0, log) == (True, "join: holds: 12,345 inputs, 80 branches")
    assert not parse_fuzzer_output("join", 77, log).passed and not parse_fuzzer_output("join", 0, "").passed


def test_a_failure_reports_the_error_and_how_to_reproduce_it() -> None:
    words = parse_fuzzer_output("join", 77, "KeyError: 1\nartifact_prefix='x'; Test unit written to build/fuzz/join-crash-1\n").summary
    assert "KeyError: 1" in words and words.endswith("./scripts/fuzz join --replay build/fuzz/join-crash-1")


@pytest.mark.parametrize(("data", "status"), [(b"1", 0), (b"x", 1)])
def test_an_input_is_replayed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, data: bytes, status: int) -> None:
    monkeypatch.setitem(TARGETS, "join", FuzzTarget(lambda data: int(data) > 0, ()))
    (tmp_path / "kept").write_bytes(data)
    assert CliRunner().invoke(main, ["join", "--replay", str(tmp_path / "kept")]).exit_code == status

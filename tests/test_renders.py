"""The check of rendered files with the real parser, and the attribution of its complaints to tests."""

from pathlib import Path
from typing import Any

import pytest

import apply.files.render
from agent.host import desired_state
from agent.host import loops as host
from apply.config.model import build_model
from apply.files.render import MAIN_DROP_IN, render_drop_ins
from tests.support.renders import RENDERS, Renders

BAD = b"defaults {\n\tfoo 1\n}\n"
HERE = "tests/test_renders.py::"


@pytest.fixture
def fresh() -> Renders:
    """A new, empty collector."""
    return Renders()


def test_rendered_files_are_queued_from_any_caller() -> None:
    assert {id(vars(module)["render_drop_ins"]) for module in (desired_state, host, apply.files.render)} == {id(render_drop_ins)}
    result = render_drop_ins(build_model({"defaults": {"comment": "here"}, "wwid/36001": {}}, {}), digest="d", tools_version=None)
    test, files = RENDERS.unseen[-1]
    assert test == HERE + "test_rendered_files_are_queued_from_any_caller"
    assert files == {MAIN_DROP_IN: result.files[MAIN_DROP_IN].content}


def test_files_are_queued_once_and_limited_per_test(fresh: Any) -> None:
    fresh.take({MAIN_DROP_IN: b"# Written by pathmesh.\n# digest a\n\ndefaults {\n}\n"})
    fresh.take({MAIN_DROP_IN: b"# Written by pathmesh.\n# digest b\n\ndefaults {\n}\n"})
    assert len(fresh.unseen) == 1, "only their headers differ"
    fresh.take({})
    fresh.take({MAIN_DROP_IN: b"#" * (fresh.BYTES + 1)})
    assert len(fresh.unseen) == 1
    for number in range(100):
        fresh.take({MAIN_DROP_IN: b"# %d\n" % number})
    assert len(fresh.unseen) == fresh.OF_A_TEST


def test_files_rendered_by_another_process_are_queued(fresh: Any, tmp_path: Path) -> None:
    (tmp_path / MAIN_DROP_IN).write_bytes(b"# Written by pathmesh.\n\ndefaults {\n}\n")
    (tmp_path / "10-foreign.conf").write_bytes(BAD)
    fresh.collect(tmp_path)
    fresh.collect(tmp_path / "nowhere")
    assert [set(files) for _, files in fresh.unseen] == [{MAIN_DROP_IN}]


def test_an_objection_names_the_test(fresh: Any) -> None:
    fresh.take({MAIN_DROP_IN: BAD})
    faults = fresh.faults()
    if fresh.unparsed and not faults:
        pytest.skip(fresh.unparsed)
    line = f"conf.d/{MAIN_DROP_IN} line 2, invalid keyword in the defaults section: foo"
    assert faults == [f"rendered in {HERE}test_an_objection_names_the_test: {line}"]
    assert fresh.faults() == [], "reported once"


def test_a_missing_parser_is_reported_and_is_an_error_if_required(fresh: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scripts.hostlab.checks.dropin.why_not", lambda: "it is not there")
    for required, faults in (("", []), ("1", ["it is not there"])):
        monkeypatch.setenv("PATHMESH_REQUIRE_LAB", required)
        collector = type(fresh)()
        collector.take({MAIN_DROP_IN: BAD})
        assert collector.faults() == faults and collector.unparsed == "it is not there"

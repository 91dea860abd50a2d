"""The formats and levels of the log, for structlog and for the standard `logging` module."""

import json
import linecache
import logging
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest
import structlog

from agent.base.logs.setup import configure_logging
from agent.base.settings.schema import LogSettings
from agent.cli.terminal.console import Console
from scripts.revisions import PACKAGES
from store.errors import UsageError


@pytest.fixture(autouse=True)
def restore_logging() -> Iterator[None]:
    before = structlog.get_config()
    with patch.object(logging.root, "handlers", []):
        yield
    structlog.configure(**before)
    logging.captureWarnings(False)
    for package in PACKAGES:
        logging.getLogger(package).setLevel(logging.NOTSET)


def test_json_is_one_object_a_line(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging(LogSettings(format="json"))
    structlog.get_logger("agent").info("started", node="n1\nfake line")
    captured = capsys.readouterr()
    assert captured.out == ""
    [line] = captured.err.splitlines()
    found = json.loads(line)
    assert found | {"timestamp": ""} == {"event": "started", "node": "n1\nfake line", "level": "info", "timestamp": ""}
    assert found["timestamp"].endswith("Z")


def test_console_logs_have_no_colours_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging(LogSettings())
    structlog.get_logger("agent").warning("careful", node="n1")
    assert "\x1b" not in (text := capsys.readouterr().err) and "careful" in text and "node=n1" in text


@pytest.mark.parametrize(("level", "shown"), [("debug", 4), ("info", 3), ("warning", 2), ("error", 1)])
def test_messages_below_the_log_level_are_dropped(capsys: pytest.CaptureFixture[str], level: str, shown: int) -> None:
    configure_logging(LogSettings(level=level))
    log = structlog.get_logger("agent")
    for method in (log.debug, log.info, log.warning, log.error):
        method("x")
    assert len(capsys.readouterr().err.splitlines()) == shown


@pytest.mark.parametrize("form", ["console", "json"])
def test_a_traceback_shows_locations_but_no_local_values(capsys: pytest.CaptureFixture[str], form: str) -> None:
    configure_logging(LogSettings(format=form))
    secret = "do-not-" + "show"
    try:
        raise ValueError(len(secret))
    except ValueError as fault:
        structlog.get_logger("agent").error("request failed", exc_info=fault)
    text = capsys.readouterr().err
    assert "ValueError: 11" in text and Path(__file__).name in text and "do-not-show" not in text


@pytest.mark.parametrize("inherited", [False, True])
def test_the_journal_gets_priorities_and_no_time(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, inherited: bool
) -> None:
    stream = os.fstat(sys.stderr.fileno())
    monkeypatch.setenv("JOURNAL_STREAM", f"{stream.st_dev}:{stream.st_ino + inherited}")
    configure_logging(LogSettings())
    structlog.get_logger().info("started")
    structlog.get_logger().error("failed", exc_info=ValueError("why"))
    logging.getLogger("library").warning("careful")
    Console().error(UsageError("cannot start", hint="so"))
    lines = capfd.readouterr().err.splitlines()
    if inherited:
        assert lines[0][:4].isdigit() and not any(line.startswith("<") for line in lines)
    else:
        assert [line[:7] for line in lines] == ["<6>[inf", "<3>[err", "<3>Valu", "<4>[war", "<3>path", "<3>  st"]


def test_standard_records_have_the_format_and_libraries_stay_at_warning(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging(LogSettings(level="debug", format="json"))
    logging.getLogger("library").info("a URL with a password")
    logging.getLogger("library").log(35, "%d%% full", 90)
    logging.getLogger("library").error("%d", "no number")
    logging.getLogger("gossip.module").debug("own", extra={"fields": {"node": "n2"}})
    library, broken, own = map(json.loads, capsys.readouterr().err.splitlines())
    assert (library["event"], library["level"], library["logger"]) == ("90% full", "warning", "library")
    assert broken["event"] == "failed to format a log record"
    assert (own["event"], own["level"], own["node"]) == ("own", "debug", "n2")


@pytest.mark.parametrize("form", ["console", "json"])
@pytest.mark.parametrize("character", ["\n", "\r", "\x1b", "\x85", "\u2028", "\udc80"], ids=ascii)
def test_foreign_text_stays_on_one_line(capsys: pytest.CaptureFixture[str], form: str, character: str) -> None:
    configure_logging(LogSettings(format=form))
    text = f"n2{character}forged"
    structlog.get_logger().warning(text, node=text, nodes=[text], exc_info=ValueError(text))
    lines = capsys.readouterr().err.removesuffix("\n").split("\n")
    assert len(lines) == (1 if form == "json" else 2)
    assert all(line.isprintable() for line in lines)
    assert "".join(lines).count("forged") == 4


def test_a_traceback_has_causes_and_group_members_and_reads_no_file(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging(LogSettings())
    linecache.clearcache()
    try:
        raise ExceptionGroup("tasks", [KeyError("member")]) from OSError("cause")
    except ExceptionGroup:
        structlog.get_logger().exception("failed")
        logging.getLogger("library").exception("failed")
    assert __file__ not in linecache.cache
    text = capsys.readouterr().err
    assert [text.count(part) for part in ("OSError: cause", "KeyError: 'member'", __file__)] == [2, 2, 2]


def test_a_pasted_join_token_is_masked(capsys: pytest.CaptureFixture[str]) -> None:
    configure_logging(LogSettings())
    structlog.get_logger().info("cluster event", message="changed because of pmj1.s3cret")
    text = capsys.readouterr().err
    assert "pmj1..." in text and "s3cret" not in text

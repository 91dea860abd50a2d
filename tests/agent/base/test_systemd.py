"""Integration with systemd: log formats, readiness notification and core dumps."""

import json
import logging
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

from agent.base.settings.schema import LogSettings
from agent.base.systemd import configure_logging, notify
from agent.cli.terminal.console import Console
from store.errors import UsageError


@pytest.fixture(autouse=True)
def restore_logging() -> Iterator[None]:
    before = structlog.get_config()
    yield
    structlog.configure(**before)
    logging.lastResort.setFormatter(None)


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


@pytest.mark.parametrize("abstract", [False, True])
def test_the_state_is_sent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, abstract: bool) -> None:
    address = f"@pathmesh-test-{tmp_path.name}" if abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("\0" + address[1:] if abstract else address)
        manager.settimeout(5)
        monkeypatch.setenv("NOTIFY_SOCKET", address)
        notify("READY=1")
        notify("STOPPING=1")
        assert [manager.recv(100), manager.recv(100)] == [b"READY=1", b"STOPPING=1"]


@pytest.mark.parametrize("address", ["", "/nowhere/at/all", "relative", "x" * 200])
def test_a_missing_notify_socket_is_not_an_error(monkeypatch: pytest.MonkeyPatch, address: str) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", address)
    notify("READY=1")


def test_without_a_service_manager_nothing_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    notify("READY=1")


@pytest.mark.slow
def test_the_agent_leaves_no_core_dump() -> None:
    program = """
import pathlib, resource, types
from agent import main
from agent.base.settings.schema import LogSettings
async def probe(_):
    print(*resource.getrlimit(resource.RLIMIT_CORE), int(pathlib.Path("/proc/self/coredump_filter").read_text(), 16))
main._main = probe
main.run_daemon(types.SimpleNamespace(log=LogSettings()))
"""
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, timeout=60).stdout == "0 0 0\n"


@pytest.mark.parametrize("inherited", [False, True])
def test_the_journal_gets_priorities_and_no_time(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, inherited: bool
) -> None:
    stream = os.fstat(sys.stderr.fileno())
    monkeypatch.setenv("JOURNAL_STREAM", f"{stream.st_dev}:{stream.st_ino + inherited}")
    configure_logging(LogSettings())
    structlog.get_logger().info("started")
    structlog.get_logger().error("failed", exc_info=ValueError("why"))
    logging.lastResort.handle(logging.makeLogRecord({"levelname": "WARNING", "msg": "library"}))
    Console().error(UsageError("cannot start", hint="so"))
    lines = capfd.readouterr().err.splitlines()
    if inherited:
        assert lines[0][:4].isdigit() and not any(line.startswith("<") for line in lines)
    else:
        assert [line[:7] for line in lines] == ["<6>[inf", "<3>[err", "<3>Valu", "<4>libr", "<3>path", "<3>  st"]

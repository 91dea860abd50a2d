"""The message about a request that takes long."""

import threading

import pytest

from agent.cli.terminal.console import Console
from scripts.cluster.patience import patient


def test_a_terminal_is_told_during_a_long_wait(monkeypatch):
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    monkeypatch.setattr("agent.cli.terminal.console.SILENT_WAIT_SECONDS", 0)
    console, told = Console(), threading.Event()
    monkeypatch.setattr(console, "info", lambda _: told.set())
    with console.waiting("Waiting"):
        assert told.wait(patient(5))


@pytest.mark.parametrize("is_terminal", [True, False])
def test_only_a_write_on_a_terminal_starts_a_timer_and_a_prompt_answer_is_silent(fake_agent, monkeypatch, capsys, is_terminal):
    timers, timer = [], threading.Timer
    monkeypatch.setattr("sys.stderr.isatty", lambda: is_terminal)
    monkeypatch.setattr("threading.Timer", lambda _, *call: timers.append(timer(3600, *call)) or timers[-1])
    console = Console()
    console.socket = fake_agent.socket
    digest = console.get("/v1/config/defaults")["digest"]
    assert not timers
    console.client().request("PUT", "/v1/config", body={"sections": []}, if_match=digest)
    assert [each.is_alive() for each in timers] == [False] * is_terminal and not capsys.readouterr().err

"""Output that cannot be written, in real processes."""

import errno
import io
import os
import resource
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from agent.cli.client import _is_change
from agent.cli.terminal.streams import _RecordingFile, finish_stream
from scripts.cluster.patience import patient

FULL = "pathmesh: the output is incomplete, because it cannot be written: No space left on device"


@pytest.fixture
def full_disk():
    with Path("/dev/full").open("wb") as stream:
        yield stream


@pytest.fixture
def closed_pipe():
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@pytest.fixture
def start(fake_agent):
    fake_agent.document = {"wwid/a": {"alias": "ledger"}, "wwid/b": {"alias": "archive"}}
    fake_agent.answers["/v1/check"] = {"status": "OK", "summary": "all is well", "values": {}}

    def run(line, *, unbuffered="", **options):
        environment = os.environ | {"PATHMESH_SOCKET": fake_agent.socket, "PYTHONUNBUFFERED": unbuffered}
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "input": "wwid: a\n", **options}
        command = [sys.executable, "-m", "agent.cli", *line.split()]
        done = subprocess.run(command, text=True, env=environment, timeout=patient(60), check=False, **options)
        return done.returncode, done.stderr

    return run


@pytest.mark.parametrize(
    ("line", "status"),
    [
        ("status", 1),
        ("--help", 1),
        ("matrix --watch", 1),
        ("defaults set a=1 --dry-run --json", 1),
        ("-q config diff - --exit-code", 2),
        ("check", 3),
        ("--bogus check", 3),
    ],
)
def test_a_full_disk_gives_one_line_and_a_failing_status(start, full_disk, line, status):
    assert start(line, stdout=full_disk) == (status, f"{FULL}\n")


@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_a_short_write_fails(start, tmp_path, monkeypatch, unbuffered):
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")  # Python 3.11 would cache truncated bytecode, and break every later import

    def limit_size():
        resource.setrlimit(resource.RLIMIT_FSIZE, (20, 20))

    with (tmp_path / "export").open("wb") as stream:
        status, message = start("config export", stdout=stream, unbuffered=unbuffered, preexec_fn=limit_size)
    assert status == 1
    assert message.endswith("File too large\n")


@pytest.mark.parametrize(("line", "status"), [("matrix --watch", 141), ("check", 3)])
def test_a_closed_pipe_ends_a_command_quietly(start, closed_pipe, line, status):
    assert start(line, stdout=closed_pipe) == (status, "")


def test_a_change_is_reported_although_its_result_is_lost(start, fake_agent, full_disk):
    assert start("defaults set a=1 --json", stdout=full_disk) == (1, f"{FULL}; the change was made\n")
    assert fake_agent.document["defaults"] == {"a": "1"}


@pytest.mark.parametrize(("target", "status"), [("full_disk", 1), ("closed_pipe", 141)])
def test_a_lost_message_before_a_change_does_not_prevent_it(start, fake_agent, request, target, status):
    assert start("config apply -", stderr=request.getfixturevalue(target))[0] == status
    assert list(fake_agent.document) == ["wwid/a"]


def test_an_error_keeps_its_status_without_its_message(start, full_disk, tmp_path):
    assert start(f"status --socket {tmp_path}/absent", stderr=full_disk)[0] == 3


def test_a_question_is_no_change():
    assert not _is_change("POST", "/v1/luns/a/users", {})
    assert _is_change("PATCH", "/v1/config/storages/users", {"dry_run": None})


def test_nothing_follows_a_gap_and_the_failure_is_reported_once(tmp_path, full_disk):
    with (tmp_path / "out").open("wb") as disk, io.TextIOWrapper(_RecordingFile(os.dup(full_disk.fileno()), "w")) as stream:
        print("lost", file=stream, flush=True)
        os.dup2(disk.fileno(), stream.fileno())
        print("after the gap", file=stream)
        assert finish_stream(stream).errno == errno.ENOSPC
        assert finish_stream(stream) is None
    assert (tmp_path / "out").read_text() == ""


def test_an_error_that_only_close_reports_is_a_failure(tmp_path, monkeypatch):
    close = os.close

    def close_on_nfs(descriptor):
        close(descriptor)
        raise OSError(errno.EDQUOT, "Disk quota exceeded")

    with io.TextIOWrapper(_RecordingFile(tmp_path / "out", "w")) as stream, monkeypatch.context() as patch:
        patch.setattr(os, "close", close_on_nfs)
        assert finish_stream(stream).errno == errno.EDQUOT


def test_a_pipe_that_does_not_block_gets_everything():
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    content = os.urandom(1 << 20)

    def send():
        with _RecordingFile(writer, "w") as file:
            file.write(content)

    threading.Thread(target=send, daemon=True).start()
    with os.fdopen(reader, "rb") as stream:
        assert stream.read() == content


def test_the_log_of_the_agent_is_still_queued(full_disk):
    program = (
        "import sys, threading\n"
        "from agent.base.logs.setup import configure_logging\n"
        "from agent.base.settings.schema import LogSettings\n"
        "from agent.cli.terminal.streams import finish_stream, record_failed_writes\n"
        "record_failed_writes()\n"
        "configure_logging(LogSettings())\n"
        "print('lost', file=sys.stderr)\n"
        "print(threading.active_count(), finish_stream(sys.stderr))\n"
    )
    done = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, stderr=full_disk, timeout=patient(60), check=True)
    assert done.stdout == b"2 None\n"

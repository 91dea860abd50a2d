"""The debug lines about programs and multipathd commands."""

import logging
from pathlib import Path

import pytest

from apply.host.run_command import HostProgramRunner
from apply.multipathd.client import MultipathdClient
from scripts.cluster.patience import patient
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio


async def test_a_program_is_logged_without_its_input_output_and_further_arguments(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "apply")
    programs = HostProgramRunner()
    await programs.run("sh", "-c", "echo s3cret; echo s3cret >&2; exit 3", seconds=patient(30))
    await programs.run_modifying("echo", "--password", "s3cret", seconds=patient(30))
    await programs.run_with_input("cat", b"s3cret", seconds=patient(30))
    with pytest.raises(UnavailableError):
        await programs.run("sleep", "30", seconds=0.05)
    calls = [record.fields for record in caplog.records if record.message == "program"]
    assert [(call["command"], call["status"]) for call in calls] == [
        ("sh -c", 3),
        ("echo --password", 0),
        ("alert delivery", 0),
        ("sleep 30", "program-timeout"),
    ]
    assert calls[-1]["seconds"] >= 0.04
    assert "s3cret" not in repr(calls)


async def test_a_failed_command_is_logged_with_its_code(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "apply")
    with pytest.raises(UnavailableError) as caught:
        await MultipathdClient(str(tmp_path / "socket"), tmp_path / "multipathd").ask("show maps")
    [call] = [record.fields for record in caplog.records if record.message == "multipathd command"]
    assert (call["command"], call["status"]) == ("show maps", caught.value.code)

"""The runner of the audit's programs: their directory, their answers, and who needs the launcher."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from apply.host import sandbox
from apply.host.confinement import launcher, runner
from apply.host.confinement.runner import ConfinedRunner, needs_launcher
from apply.host.run_command import HostProgramRunner
from scripts.cluster.patience import patient
from store.errors import MonitorModeError, UnavailableError

pytestmark = pytest.mark.anyio


@pytest.fixture
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ConfinedRunner:
    """Return a runner that uses the launcher, whoever runs the tests."""
    (tmp_path / "run").mkdir()
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path / "run"))
    monkeypatch.setattr(runner, "needs_launcher", lambda: True)
    return ConfinedRunner(HostProgramRunner(f"{tmp_path}:/usr/bin:/bin")).sibling()


async def test_the_answer_is_the_same_as_without_the_launcher(programs: ConfinedRunner) -> None:
    script = 'env | grep -v ^TMPDIR= | sort; ls /proc/$$/fd; grep SigIgn /proc/$$/status; echo "$0"; echo error >&2; exit 3'
    argv = ("sh", "-c", script, "ä \udcff")
    confined = await programs.run(*argv, seconds=patient(30))
    assert confined == await HostProgramRunner(programs._programs.search).run(*argv, seconds=patient(30))
    assert (confined.status, confined.stderr) == (3, "error\n")


@pytest.mark.parametrize("has_launcher", [True, False])
async def test_each_program_has_a_directory_that_is_removed(
    programs: ConfinedRunner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_launcher: bool
) -> None:
    monkeypatch.setattr(runner, "needs_launcher", lambda: has_launcher)
    output = await programs.run("mktemp", seconds=patient(30))
    assert Path(output.stdout).parent.parent == tmp_path / "run" and not list((tmp_path / "run").iterdir())


@pytest.mark.skipif(not launcher.landlock_version(), reason="Landlock is not available")
async def test_the_program_is_confined_and_its_caller_is_not(programs: ConfinedRunner, tmp_path: Path) -> None:
    assert (await programs.run("mkdir", str(tmp_path / "new"), seconds=patient(30))).status == 1
    (tmp_path / "new").mkdir()


async def test_a_failure_of_the_launcher_is_no_answer(programs: ConfinedRunner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "broken").write_text("no program")
    (tmp_path / "broken").chmod(0o755)
    with pytest.raises(UnavailableError, match="broken was not started: Exec format error"):
        await programs.run("broken", seconds=patient(30))
    monkeypatch.setattr(runner, "LAUNCHER", ("/bin/false",))
    with pytest.raises(UnavailableError, match="launcher has failed with the status 1"):
        await programs.run("grep", "word", os.devnull, seconds=patient(30))


async def test_no_modifying_program_runs(programs: ConfinedRunner) -> None:
    with pytest.raises(MonitorModeError):
        await programs.run_modifying("true", seconds=patient(30))


@pytest.mark.parametrize(
    ("user", "read_only", "expected"),
    [
        (0, [], True),
        (0, ["/", "/etc"], True),
        (0, ["/", "/var/log"], True),
        (0, ["/etc", "/var/log"], True),
        (0, ["/", "/etc", "/var/log"], False),
        (1000, [], False),
    ],
)
def test_only_root_outside_the_unit_needs_the_launcher(
    monkeypatch: pytest.MonkeyPatch, user: int, read_only: list[str], expected: bool
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: user)
    monkeypatch.setattr(sandbox, "_is_read_only", lambda path: str(path) in read_only)
    assert needs_launcher() is expected


@pytest.mark.slow
def test_the_agent_does_not_load_the_launcher() -> None:
    code = "import sys, apply.host.confinement.runner; sys.exit('ctypes' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[4], check=True, timeout=patient(60))

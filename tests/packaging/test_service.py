"""The capabilities that the systemd unit grants, checked against the operations of the agent."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.cluster.patience import patient

UNIT = Path(__file__).parents[2] / "packaging" / "pathmesh.service"
NOBODY = 65534

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or shutil.which("setpriv") is None, reason="only root can drop capabilities")


def bounding_set() -> list[str]:
    """Return the unit's capability bounding set in the notation of setpriv."""
    (line,) = (line for line in UNIT.read_text().splitlines() if line.startswith("CapabilityBoundingSet="))
    return [name.removeprefix("CAP_").lower() for name in line.partition("=")[2].split()]


def run_with_capabilities(capabilities: list[str], *argv: str) -> "subprocess.CompletedProcess[str]":
    """Run a program as the service manager would: as root, with these capabilities and no others."""
    bound = ",".join(["-all", *(f"+{name}" for name in capabilities)])
    options = ["--no-new-privs", f"--bounding-set={bound}", "--inh-caps=-all"]
    environment = {**os.environ, "LC_ALL": "C"}
    return subprocess.run(["setpriv", *options, *argv], capture_output=True, text=True, timeout=patient(30), check=False, env=environment)


@pytest.fixture
def other(tmp_path: Path) -> Iterator[tuple[int, Path]]:
    """A process of another user, and a file that it holds open."""
    held = tmp_path / "volume"
    held.write_text("x")
    with held.open() as file:
        process = subprocess.Popen(["sleep", "60"], pass_fds=(file.fileno(),), user=NOBODY, group=NOBODY, extra_groups=[])
    with process:
        yield process.pid, held
        process.kill()


def test_processes_of_other_users_that_hold_a_volume_are_found(other: tuple[int, Path]) -> None:
    pid, held = other
    found = run_with_capabilities(bounding_set(), "ls", "-l", f"/proc/{pid}/fd")
    assert found.returncode == 0, found.stderr
    assert f"-> {held}\n" in found.stdout


@pytest.mark.parametrize("name", ["sys_ptrace", "dac_read_search"])
def test_each_capability_is_required(other: tuple[int, Path], name: str) -> None:
    pid, _ = other
    left = [each for each in bounding_set() if each != name]
    found = run_with_capabilities(left, "ls", "-l", f"/proc/{pid}/fd")
    assert found.returncode != 0 and "Permission denied" in found.stderr, "without it they could not be read"


TAKE_A_PORT = """
import errno, socket
for port in range(400, 1024):
    try:
        socket.create_server(("127.0.0.1", port)).close()
        break
    except OSError as fault:
        if fault.errno != errno.EADDRINUSE:
            raise
"""


def test_the_web_interface_can_bind_a_privileged_port() -> None:
    if int(Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").read_text()) < 1024:
        pytest.skip("any user can bind such a port on this host")
    taken = run_with_capabilities(bounding_set(), sys.executable, "-c", TAKE_A_PORT)
    assert taken.returncode == 0, taken.stderr
    left = [each for each in bounding_set() if each != "net_bind_service"]
    assert "PermissionError" in run_with_capabilities(left, sys.executable, "-c", TAKE_A_PORT).stderr, "without it not even root gets one"

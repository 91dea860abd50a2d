"""Two terminals: one runs the demo, and the other is a shell that keeps its variables and functions."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from scripts.cluster.nodes import START_SECONDS, wait_for
from scripts.manual.pages import LOCAL, ROOT

DEMO_COMMAND = "pathmesh demo --dir demo"
DEMO_COMMAND_IN_A_CLONE = "./scripts/demo --san --dir demo"
NVME_DEMO_COMMAND = "./scripts/demo --san nvme-tcp --dir demo"
DEMO_READY = "Ctrl-C"
_HOST_FUNCTIONS = Path(__file__).with_name("demo_hosts.sh")


class Terminals:
    """A new user's shell in a clone. The command that starts the demo gets a terminal of its own, because it does not return."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        _link_clone(directory)
        # PATHMESH_DEMO_DIR only hides the demos of tests that run at the same time.
        self._environment = {**os.environ, "PATH": os.defpath, "TMPDIR": str(directory), "PATHMESH_DEMO_DIR": f"{directory}/demo"}
        self._plays_hosts = False
        self._demo: subprocess.Popen[bytes] | None = None
        self._shell = subprocess.Popen(
            ["bash", "-o", "pipefail"], stdin=subprocess.PIPE, text=True, cwd=directory, env=self._environment, process_group=0
        )

    def play_hosts(self) -> None:
        """Send all further commands to the demo, for the pages that are written for real hosts. A prompt such as `n2#` selects a node."""
        assert self.run(LOCAL, f". .venv/bin/activate && . {shlex.quote(str(_HOST_FUNCTIONS))}") == (0, "")
        self._plays_hosts = True

    def run(self, node: str, command: str) -> tuple[int, str]:
        """Run a command in the shell or on a node of the demo, and return its exit status and output."""
        if command in (DEMO_COMMAND, DEMO_COMMAND_IN_A_CLONE, NVME_DEMO_COMMAND):
            return self._start_demo(command)
        if node != LOCAL:
            assert self._plays_hosts, f"a reader of this page has no prompt {node}#"
            command = shlex.join(["ssh", node, command])
        output, status = self._directory / "output", self._directory / "status"
        output.unlink(missing_ok=True)
        status.write_text("")
        assert self._shell.stdin is not None
        self._shell.stdin.write(f"{{ {command}\n}} < /dev/null > '{output}' 2>&1; echo $? > '{status}'\n")
        self._shell.stdin.flush()
        exit_status = int(wait_for(command, status.read_text, START_SECONDS))
        text = output.read_text()
        # On a real host, the commands in hints have no prefix.
        return exit_status, re.sub(r"pathmesh demo on n\d+", "pathmesh", text) if self._plays_hosts else text

    def interrupt_demo(self) -> int:
        """Press Ctrl-C in the demo's terminal, and return the demo's exit status."""
        assert self._demo is not None
        os.killpg(self._demo.pid, signal.SIGINT)
        return self._demo.wait(START_SECONDS)

    def close(self) -> None:
        """End all processes of both terminals."""
        for process in (self._shell, self._demo):
            if process is None:
                continue
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.communicate()

    def _start_demo(self, command: str) -> tuple[int, str]:
        """Start the demo, unless an earlier page has done so, and return what its terminal shows."""
        screen = self._directory / "demo-screen"
        if self._demo is not None:
            return self._demo.poll() or 0, screen.read_text()
        with screen.open("wb") as file:
            demo = self._demo = subprocess.Popen(
                ["bash", "-c", f"exec {command}"], stdout=file, stderr=file, cwd=self._directory, env=self._environment, process_group=0
            )
        wait_for(command, lambda: DEMO_READY in screen.read_text() or demo.poll() is not None, 2 * START_SECONDS)
        return demo.returncode or 0, screen.read_text()


def _link_clone(directory: Path) -> None:
    """Make a directory look like a clone, so that the pages write no file to the source tree.

    The clone shares the virtual environment of the tests. Its `scripts/setup` does nothing, because it would install into that environment.
    """
    (directory / ".venv").symlink_to(sys.prefix)
    scripts = directory / "scripts"
    scripts.mkdir()
    for entry in (ROOT / "scripts").iterdir():
        if entry.name != "setup":
            (scripts / entry.name).symlink_to(entry)
    (scripts / "setup").write_text("#!/bin/sh\n")
    (scripts / "setup").chmod(0o755)

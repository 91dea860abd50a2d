"""Two terminals: one runs the demo, and the other is a shell that keeps its variables and functions."""

import contextlib
import os
import shlex
import signal
import subprocess
from pathlib import Path

from scripts.cluster.nodes import PATHMESH, START_SECONDS, wait_for
from scripts.manual.pages import LOCAL, ROOT

DEMO_COMMAND = "pathmesh demo"
DEMO_READY = "Ctrl-C"
_HOST_FUNCTIONS = Path(__file__).with_name("demo_hosts.sh")


class Terminals:
    """A shell in the source tree. The command that starts the demo gets a terminal of its own, because it does not return."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._environment = {**os.environ, "TMPDIR": str(directory), "PATHMESH_DEMO_DIR": f"{directory}/demo"}
        # The how-to pages omit --demo.
        self._environment |= {
            "PATHMESH_SOCKET": f"{directory}/demo/n1/run/pathmesh.sock",
            "PATH": f"{PATHMESH.parent}:{os.environ['PATH']}",
        }
        self._demo: subprocess.Popen[bytes] | None = None
        self._shell = subprocess.Popen(
            ["bash", "-o", "pipefail"], stdin=subprocess.PIPE, text=True, cwd=ROOT, env=self._environment, process_group=0
        )
        assert self.run(LOCAL, f"source {shlex.quote(str(_HOST_FUNCTIONS))}") == (0, "")

    def run(self, node: str, command: str) -> tuple[int, str]:
        """Run a command in the shell or on a node of the demo, and return its exit status and output."""
        if command == DEMO_COMMAND:
            return self._start_demo(command)
        if node != LOCAL:
            command = shlex.join(["ssh", node, command])
        output, status = self._directory / "output", self._directory / "status"
        output.unlink(missing_ok=True)
        status.write_text("")
        assert self._shell.stdin is not None
        self._shell.stdin.write(f"{{ {command}\n}} < /dev/null > '{output}' 2>&1; echo $? > '{status}'\n")
        self._shell.stdin.flush()
        return int(wait_for(command, status.read_text, START_SECONDS)), output.read_text()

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
                ["bash", "-c", f"exec {command}"], stdout=file, stderr=file, cwd=ROOT, env=self._environment, process_group=0
            )
        wait_for(command, lambda: DEMO_READY in screen.read_text() or demo.poll() is not None, 2 * START_SECONDS)
        return demo.returncode or 0, screen.read_text()

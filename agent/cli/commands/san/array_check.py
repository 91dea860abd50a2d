"""The array's own check for `pathmesh san ok-to-stop --check`. It runs only here, and its text is never sent to an agent."""

import os
import signal
import subprocess
import tempfile
from contextlib import suppress

from agent.cli.terminal.output import printable_line

_MAX_OUTPUT_BYTES = 200


def run_check(command: str, seconds: float) -> str:
    """Run a shell command. Return why it did not pass, with the end of its output, or an empty text if it exited with status 0."""
    # A pipe would stay open for as long as a background process of the command runs, such as the control master of ssh.
    with tempfile.TemporaryFile() as output:
        process = subprocess.Popen(
            ["/bin/sh", "-c", command], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, start_new_session=True
        )
        try:
            status = process.wait(seconds)
        except subprocess.TimeoutExpired:
            return f"the array's check did not finish within {seconds:g} s. Run it by hand, or raise --check-timeout"
        finally:
            if process.returncode is None:  # also after Ctrl-C
                with suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
                    process.wait()
        if status == 0:
            return ""
        output.seek(max(output.seek(0, os.SEEK_END) - _MAX_OUTPUT_BYTES, 0))
        last_line = output.read(_MAX_OUTPUT_BYTES).decode(errors="replace").strip().rpartition("\n")[2]
    detail = f" ({printable_line(last_line)})" if last_line else ""
    return f"the array's check failed with exit status {status}{detail}. Check the array"

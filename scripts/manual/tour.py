"""The tour of the demo, run as printed with any installation. As a program, it takes the path of an installed `pathmesh`."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scripts.cluster.nodes import START_SECONDS
from scripts.manual.pages import LOCAL, Excerpt, PageError
from scripts.manual.runner import Run, run_page
from scripts.manual.terminal import DEMO_COMMAND, DEMO_READY

TOUR = Excerpt("docs/getting-started/demo.md")
_START = f"""
({DEMO_COMMAND} & echo $! > demo.pid; wait $!; echo $? > demo.status) < /dev/null > demo.screen 2>&1 &
until grep -qs {DEMO_READY} demo.screen || [ -s demo.status ]; do sleep 0.2; done
cat demo.screen
"""
_INTERRUPT = """
pid=$(cat demo.pid)
children=$(grep -ls "^PPid:.$pid$" /proc/[0-9]*/status)
kill -INT $pid
until [ -s demo.status ]; do sleep 0.2; done
cat demo.screen
for child in $children; do if [ -e $child ]; then echo "still running: $child"; exit 1; fi; done
if [ -e demo ]; then echo "left behind:"; find demo; exit 1; fi
exit $(cat demo.status)
"""


@contextmanager
def toured_demo(run: Run) -> Iterator[None]:
    """Follow the tour, yield while the demo is still running, and interrupt it. Raises PageError.

    `run` must use one writable working directory. No command is repeated, because the tour must work when it is pasted.
    """
    try:
        run_page(TOUR, lambda node, command: run(node, _START if command == DEMO_COMMAND else command), retry_seconds=0)
        yield
    finally:
        status, output = run(LOCAL, _INTERRUPT)
    if status:
        raise PageError(f"the demo did not end cleanly:\n{output}")


def main(program: Path, parent: Path | None = None) -> None:
    """Follow the tour outside the source tree, in a temporary directory that is created in `parent` if that is given."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        environment = {**os.environ, "PATH": f"{program.parent}:{os.defpath}", "PATHMESH_DEMO_DIR": f"{directory}/demo"}

        def run(_node: str, command: str) -> tuple[int, str]:
            shell = ["bash", "-c", f"exec 2>&1 < /dev/null\n{command}"]
            result = subprocess.run(shell, cwd=directory, env=environment, stdout=subprocess.PIPE, text=True, timeout=2 * START_SECONDS)
            return result.returncode, result.stdout

        with toured_demo(run):
            pass


if __name__ == "__main__":
    main(Path(sys.argv[1]))

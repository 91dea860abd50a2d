"""Interactive prompts on the user's terminal."""

import contextlib
import os
import select
import sys
from collections.abc import Iterator
from dataclasses import dataclass

import click

_LINE_BYTES = 4096
"""The maximum length of a terminal input line (termios(3))."""


@dataclass(frozen=True)
class Terminal:
    """A terminal from which answers are read."""

    descriptor: int

    def has_line(self, seconds: float | None = 0) -> bool:
        """Return whether a line is ready to be read, waiting up to `seconds` for one."""
        return bool(select.select([self.descriptor], [], [], seconds)[0])

    def ask(self, question: str, seconds: float | None = None) -> str | None:
        """Print a question and return the answer, or None at the end of input or after the timeout."""
        click.echo(question, nl=False, err=True)
        with contextlib.suppress(OSError):
            if self.has_line(seconds) and (line := os.read(self.descriptor, _LINE_BYTES)):
                return line.decode(errors="replace").strip()
        click.echo(err=True)
        return None


@contextlib.contextmanager
def open_terminal(*, stdin_used: bool) -> Iterator[Terminal | None]:
    """Yield the user's terminal, or None if the user cannot be prompted.

    With `stdin_used`, standard input may be a pipe that carries data, so /dev/tty is tried instead.
    """
    if not sys.stderr.isatty():
        yield None
        return
    with contextlib.ExitStack() as cleanup:
        descriptor = 0 if os.isatty(0) else None
        with contextlib.suppress(OSError):
            if descriptor is None and stdin_used:
                descriptor = os.open("/dev/tty", os.O_RDONLY)
                cleanup.callback(os.close, descriptor)
            if descriptor is not None and os.tcgetpgrp(descriptor) != os.getpgrp():
                descriptor = None  # reading would stop a background job
        yield None if descriptor is None else Terminal(descriptor)

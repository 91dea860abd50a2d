"""Questions to the person who typed the command."""

import contextlib
import os
import select
import sys
from collections.abc import Iterator
from dataclasses import dataclass

import click

_LINE_BYTES = 4096
"""No line of a terminal is longer (termios(3))."""


@dataclass(frozen=True)
class Terminal:
    """Where answers are typed."""

    descriptor: int

    def has_line(self, seconds: float | None = 0) -> bool:
        """Whether a line is there to be read, or comes within this time."""
        return bool(select.select([self.descriptor], [], [], seconds)[0])

    def ask(self, question: str, seconds: float | None = None) -> str | None:
        """The answer; None if the input ends or the time is over."""
        click.echo(question, nl=False, err=True)
        with contextlib.suppress(OSError):
            if self.has_line(seconds) and (line := os.read(self.descriptor, _LINE_BYTES)):
                return line.decode(errors="replace").strip()
        click.echo(err=True)
        return None


@contextlib.contextmanager
def opened(*, input_taken: bool) -> Iterator[Terminal | None]:
    """The terminal, None if nobody can be asked. With `input_taken` a pipe on standard input does not mean that nobody is there."""
    if not sys.stderr.isatty():
        yield None
        return
    with contextlib.ExitStack() as cleanup:
        descriptor = 0 if os.isatty(0) else None
        with contextlib.suppress(OSError):
            if descriptor is None and input_taken:
                descriptor = os.open("/dev/tty", os.O_RDONLY)
                cleanup.callback(os.close, descriptor)
            if descriptor is not None and os.tcgetpgrp(descriptor) != os.getpgrp():
                descriptor = None  # reading would stop a job in the background
        yield None if descriptor is None else Terminal(descriptor)

"""What holds around every command: usable standard streams, and an exit status in place of a traceback."""

import os
import sys
from collections.abc import Callable
from io import TextIOWrapper

from agent.cli.console import Console
from agent.cli.errors import exit_status
from store.errors import PathmeshError

INTERRUPTED = 130
BROKEN_PIPE = 141
"""What a shell reports of a program that a signal ended: 128 and the number of SIGINT, SIGPIPE."""


def run_command(console: Console, command: Callable[[], object]) -> int:
    """Run a command. The exit status is that of its error, else the number that it returns, else 0."""
    _open_closed_streams()
    _forgiving_streams()
    try:
        status = command()
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except PathmeshError as error:
        console.error(error)
        return exit_status(error)
    except (BrokenPipeError, SystemExit):  # the only SystemExit that click raises here is its own for a broken pipe
        _drop_stdout()
        return BROKEN_PIPE
    return status if isinstance(status, int) else 0


def _open_closed_streams() -> None:
    """Let a standard stream that the caller has closed lead nowhere: each command has three, and no other file gets its number."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(os.open(os.devnull, os.O_RDWR), mode))


def _forgiving_streams() -> None:
    """Let no character that a terminal does not know end a command: it is written out as an escape."""
    for stream, errors in ((sys.stdin, "surrogateescape"), (sys.stdout, "backslashreplace"), (sys.stderr, "backslashreplace")):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors=errors)


def _drop_stdout() -> None:
    """Nobody reads any more: let the interpreter's last flush go nowhere instead of failing."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

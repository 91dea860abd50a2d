"""The wrapper around every command. It prepares the standard streams and turns errors into exit statuses."""

import os
import sys
from collections.abc import Callable
from io import TextIOWrapper

from agent.cli.errors import exit_status
from agent.cli.terminal.console import Console
from store.errors import PathmeshError

EXIT_INTERRUPTED = 130
EXIT_BROKEN_PIPE = 141
"""Exit statuses that a shell reports for a program killed by SIGINT or SIGPIPE: 128 plus the signal number."""


def run_command(console: Console, command: Callable[[], object]) -> int:
    """Run a command and return its exit status: that of its error, otherwise the integer it returns, otherwise 0."""
    _open_closed_streams()
    _escape_encoding_errors()
    try:
        status = command()
        sys.stdout.flush()
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    except PathmeshError as error:
        console.error(error)
        return exit_status(error)
    except (BrokenPipeError, SystemExit):  # the only SystemExit that click raises here is its own for a broken pipe
        _drop_stdout()
        return EXIT_BROKEN_PIPE
    return status if isinstance(status, int) else 0


def _open_closed_streams() -> None:
    """Open /dev/null for each standard stream that the caller has closed, so that no other file gets its descriptor."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(os.open(os.devnull, os.O_RDWR), mode))


def _escape_encoding_errors() -> None:
    """Escape characters that the terminal cannot encode, instead of failing on them."""
    for stream, errors in ((sys.stdin, "surrogateescape"), (sys.stdout, "backslashreplace"), (sys.stderr, "backslashreplace")):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors=errors)


def _drop_stdout() -> None:
    """Redirect stdout to /dev/null after a broken pipe, so that the interpreter's final flush does not fail."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

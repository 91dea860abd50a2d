"""The wrapper around every command. It prepares the standard streams and turns errors into exit statuses."""

import gc
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper

from agent.cli.errors import EXIT_FAILED, exit_status
from agent.cli.terminal.console import Console
from agent.cli.terminal.streams import OutputLost, finish_stream
from store.errors import PathmeshError

EXIT_INTERRUPTED = 130
EXIT_BROKEN_PIPE = 141
"""Exit statuses that a shell reports for a program killed by SIGINT or SIGPIPE: 128 plus the signal number."""


def run_command(console: Console, command: Callable[[], object]) -> int:
    """Run a command and return its exit status: that of its error or of its lost output, otherwise the integer it returns, otherwise 0."""
    _open_closed_streams()
    _escape_encoding_errors()
    try:
        return _status_after_output(console, _run(console, command))
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    except PathmeshError as error:
        _finish_results(console, has_succeeded=False)
        console.error(error)
        return exit_status(error)


@contextmanager
def large_import() -> Iterator[None]:
    """Keep the garbage collector away from the modules that the block imports. They last as long as the process."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()


def _run(console: Console, command: Callable[[], object]) -> int:
    try:
        status = command()
    except OutputLost:
        return 0
    except KeyError:  # a response may lack a field that every supported agent sends
        if console.last_client is not None:
            console.last_client.require_current_agent()
        raise
    return status if isinstance(status, int) else 0


def _status_after_output(console: Console, status: int) -> int:
    """Return the exit status of a command that has ended with `status`.

    Lost results replace any status, because a status can be an answer, such as "the files differ". Lost messages replace only success.
    """
    failure = _finish_results(console, has_succeeded=status == 0)
    if failure is None and status == 0:
        failure = finish_stream(sys.stderr)
    if failure is None:
        return status
    if console.lost_output_status is not None:
        return console.lost_output_status
    return EXIT_BROKEN_PIPE if isinstance(failure, BrokenPipeError) else EXIT_FAILED


def _finish_results(console: Console, *, has_succeeded: bool) -> OSError | None:
    """Flush standard output, and return the error of a failed write. Report that error, unless the reader has closed the pipe."""
    failure = finish_stream(sys.stdout)
    if failure is None or isinstance(failure, BrokenPipeError):
        return failure
    message = f"the output is incomplete, because it cannot be written: {failure.strerror}"
    if console.has_made_change:
        message += "; the change was made" if has_succeeded else "; the change was accepted, but the command has failed too"
    console.error(PathmeshError(message, code="file-unwritable"))
    return failure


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

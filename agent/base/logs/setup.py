"""The one set-up of the log. It covers structlog, the standard `logging` module, and any text that is printed to standard error."""

import atexit
import io
import logging
import sys
from collections.abc import Callable
from functools import partial

import structlog

from agent.base.journald import is_journal
from agent.base.logs.lines import LineFormat
from agent.base.logs.writer import LogWriter
from agent.base.settings.schema import LogSettings
from store.limits import limit

EXIT_WAIT_SECONDS = 2.0
"""How long the exiting process waits for the log's reader."""
_OWN_PACKAGES = ("agent", "apply", "gossip", "store")
_LEVELS = (logging.DEBUG, logging.INFO, logging.WARNING, logging.ERROR, logging.CRITICAL)


def configure_logging(settings: LogSettings) -> None:
    """Send all logging to standard error, as text or JSON lines. Call this once at startup."""
    lines = LineFormat(is_json=settings.format == "json", is_journal=is_journal(), has_colors=sys.stderr.isatty())
    # A caller that has redirected `sys.stderr` keeps its stream, which need not have a descriptor.
    write = _queue_standard_error(lines) if sys.stderr is sys.__stderr__ else partial(print, file=sys.stderr, flush=True)
    level = getattr(logging, settings.level.upper())
    structlog.configure(
        processors=[structlog.contextvars.merge_contextvars, lambda _, name, fields: lines.entry(name, fields)],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=lambda *_: _Output(write),
        cache_logger_on_first_use=True,
    )
    # Libraries stay at WARNING, because their other records can contain SQL parameters and URLs.
    logging.basicConfig(handlers=[_ToStructlog()], level=logging.WARNING, force=True)
    logging.captureWarnings(True)
    parents = __name__.split(".")[:-4]  # an installed program has the packages below one top-level name
    for package in _OWN_PACKAGES:
        logging.getLogger(".".join([*parents, package])).setLevel(level)


def _queue_standard_error(lines: LineFormat) -> Callable[[str], None]:
    """Put a queue in front of standard error for the rest of the process's life. Return the function that adds an entry."""

    def describe_loss(count: int) -> str:
        return lines.entry("warning", {"event": "log lines dropped", "count": count})

    writer = LogWriter(sys.stderr.fileno(), limit("log_queue_bytes"), describe_loss)
    atexit.register(writer.drain, EXIT_WAIT_SECONDS)
    sys.stderr = _LineStream(lambda line: writer.write(lines.printed(line)))
    sys.excepthook = lambda _type, error, _traceback: structlog.get_logger().critical("crashed", exc_info=error)
    return writer.write


class _Output:
    """The logger that structlog wraps. The method of each level takes a finished entry."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write

    def __getattr__(self, _level: str) -> Callable[[str], None]:
        return self._write


class _ToStructlog(logging.Handler):
    """A handler that gives the records of the standard `logging` module the agent's format."""

    def emit(self, record: logging.LogRecord) -> None:
        try:
            fields = dict(getattr(record, "fields", {"logger": record.name}))
            if record.exc_info:
                fields["exc_info"] = record.exc_info
            level = max((known for known in _LEVELS if known <= record.levelno), default=logging.DEBUG)
            structlog.get_logger().log(level, record.getMessage().strip(), **fields)
        except Exception:  # callers of `logging` expect no exception, even if their arguments do not fit the message
            structlog.get_logger().exception("failed to format a log record", logger=record.name)


class _LineStream(io.TextIOBase):
    """A text stream that passes each complete line to a function."""

    encoding = "utf-8"
    errors = "backslashreplace"

    def __init__(self, write_line: Callable[[str], None]) -> None:
        self._write_line = write_line
        self._unfinished = ""

    def write(self, text: str) -> int:
        *complete, self._unfinished = (self._unfinished + text).split("\n")
        for line in complete:
            self._write_line(line)
        return len(text)

"""Integration with systemd: logging setup, readiness notification, and suppression of core dumps."""

import logging
import os
import resource
import socket
import sys
from contextlib import suppress
from pathlib import Path

import structlog

from agent.base.journald import is_journal, with_priority
from agent.base.settings.schema import LogSettings


class _JournalFormatter(logging.Formatter):
    """Formatter that adds the journal priority to records of the standard `logging` module."""

    def format(self, record: logging.LogRecord) -> str:
        return with_priority(record.levelname.lower(), super().format(record))


def configure_logging(settings: LogSettings) -> None:
    """Configure structlog to write text or JSON lines to standard error. Call this once at startup.

    Lines for the journal get a priority and no timestamp, because the journal adds its own. JSON always keeps its `timestamp`,
    which log collectors read.
    """
    journal = is_journal()
    if logging.lastResort is not None:
        logging.lastResort.setFormatter(_JournalFormatter() if journal else None)
    renderer: structlog.typing.Processor
    if settings.format == "json":
        renderer = structlog.processors.JSONRenderer()
    else:
        renderer = structlog.dev.ConsoleRenderer(colors=sys.stderr.isatty(), exception_formatter=structlog.dev.plain_traceback)
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            *([structlog.processors.TimeStamper(fmt="iso", utc=True)] if settings.format == "json" or not journal else []),
            structlog.processors.format_exc_info,
            (lambda logger, level, event: with_priority(level, str(renderer(logger, level, event)))) if journal else renderer,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, settings.level.upper())),
        logger_factory=structlog.PrintLoggerFactory(sys.stderr),
        cache_logger_on_first_use=True,
    )


def forbid_core_dumps() -> None:
    """Keep the memory of this process and its children out of core dumps (core(5)), because it contains keys and credentials.

    The kernel ignores RLIMIT_CORE if dumps are piped to a program. The empty coredump filter ensures that such a program gets none
    of the process's data. PR_SET_DUMPABLE is not used, because it would hide /proc/PID from the agent's own user and from tools
    such as `ss -p`.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):  # the file does not exist on kernels without core dump support
        Path("/proc/self/coredump_filter").write_bytes(b"0")


def notify(state: str) -> None:
    """Send `state` (for example `READY=1`, see sd_notify(3)) if the process was started by systemd with Type=notify; otherwise do
    nothing."""
    address = os.environ.get("NOTIFY_SOCKET")
    if not address:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sender:
        try:
            sender.connect("\0" + address[1:] if address.startswith("@") else address)
            sender.sendall(state.encode())
        except OSError:
            pass  # a notification that cannot be sent must not stop the service

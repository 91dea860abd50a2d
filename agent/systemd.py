"""What systemd sees of the agent: its log lines, how it stands, and no core dump."""

import logging
import os
import resource
import socket
import sys
from contextlib import suppress
from pathlib import Path

import structlog

from agent.journald import is_journal, with_priority
from agent.settings.file import LogSettings


class _ForJournal(logging.Formatter):
    """What is logged by the standard library's means, with its priority."""

    def format(self, record: logging.LogRecord) -> str:
        return with_priority(record.levelname.lower(), super().format(record))


def configure(settings: LogSettings) -> None:
    """Set up structlog once, at start: lines for people or JSON for collectors, on standard error.

    The journal gets each line's priority, and adds the time itself. JSON keeps its `timestamp`: collectors read it.
    """
    journal = is_journal()
    if logging.lastResort is not None:
        logging.lastResort.setFormatter(_ForJournal() if journal else None)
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
    """Keep the memory of this process and its children, with keys and credentials in it, out of core dumps (core(5)).

    The kernel ignores the limit where dumps are piped to a program; with an empty filter that gets none of the process's data.
    PR_SET_DUMPABLE is not used: it would close /proc/PID to the agent's own user, and to tools such as `ss -p`.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):  # a kernel that makes no dumps has no such file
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

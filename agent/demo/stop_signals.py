"""The signals that end a demo.

The handler only records a signal, and the demo leaves at its next check. An exception from the handler could arrive after a child has
started but before it is recorded, so that nothing stops the child. It would also be lost in a finalizer or a hook of fork().
"""

import signal

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

_received: set[int] = set()


def record_stop_signals() -> None:
    """Keep the stop signals from ending this process. Call it before the demo's first file is created."""
    for number in STOP_SIGNALS:
        signal.signal(number, lambda received, _frame: _received.add(received))


def is_stop_requested() -> bool:
    """Return whether a stop signal has been recorded."""
    return bool(_received)


def raise_if_stop_requested() -> None:
    """Raise KeyboardInterrupt after a stop signal. Call it only where every child process is recorded or has ended."""
    if is_stop_requested():
        raise KeyboardInterrupt

"""Debug lines about the programs that are run and the commands that multipathd gets. No input or output is ever logged."""

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from store.errors import PathmeshError

logger = logging.getLogger(__name__)


@dataclass
class Call:
    """A call in progress. The caller sets `status` if it has an exit status."""

    status: int | str = "ok"


@contextmanager
def logged_call(event: str, command: str) -> Iterator[Call]:
    """Log the block's status and duration when it ends. An error is logged by its code, because its message may quote output."""
    call = Call()
    started = time.monotonic()
    try:
        yield call
    except BaseException as error:
        call.status = str(error.code) if isinstance(error, PathmeshError) else type(error).__name__
        raise
    finally:
        if logger.isEnabledFor(logging.DEBUG):
            seconds = round(time.monotonic() - started, 3)
            logger.debug(event, extra={"fields": {"command": command, "status": call.status, "seconds": seconds}})

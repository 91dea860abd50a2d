"""The failure of a test that has seen a lost or failed write. The gate never repeats such a test, because a second run proves nothing."""

import contextlib
from collections.abc import Iterator


class LostWrite(AssertionError):
    """An acknowledged change is gone, or a write to a disk has failed or has reached the wrong disk."""


@contextlib.contextmanager
def judging_writes() -> Iterator[None]:
    """Turn each failed assertion in this context or decorated function into a `LostWrite`.

    A `KeyError` counts too, because a node answers the request for a lost section or option with one.
    """
    try:
        yield
    except (AssertionError, KeyError) as error:
        raise LostWrite(str(error)) from error

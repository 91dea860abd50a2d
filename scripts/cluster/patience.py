"""The factor for all deadlines of the tests. A test that passes does not reach its deadlines, so a large factor costs it nothing."""

import math
import os

VARIABLE = "PATHMESH_TEST_PATIENCE"
DEFAULT_FACTOR = 5.0


def read_factor(text: str) -> float:
    """Return the factor for a value of the variable. Raises ValueError unless it is empty or a positive number."""
    try:
        factor = float(text or DEFAULT_FACTOR)
    except ValueError:
        factor = math.nan
    if not 0 < factor < math.inf:
        raise ValueError(f"{VARIABLE} must be a positive number, not {text!r}")
    return factor


_FACTOR = read_factor(os.environ.get(VARIABLE, ""))
_deadlines = 0


def patient(deadline: float) -> float:
    """Return a deadline, in any unit, multiplied by the factor. Do not use it in virtual time, or for a wait that should run out."""
    global _deadlines
    _deadlines += 1
    return deadline * _FACTOR


def deadlines_so_far() -> int:
    """Return how many deadlines this process has set. A test that sets one runs in real time (`tests/flaky.py`)."""
    return _deadlines

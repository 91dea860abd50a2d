"""The SCSI devices whose ALUA state allows no I/O, although multipathd may list them as working.

Since 0.9.5, multipathd's checker keeps the last state of a path while its port is in transition. The kernel's `access_state` shows the
transition, but no event announces a change. All devices are therefore read on request, and the paths of maps also in a periodic *sweep*.

    device         event                                                        next state
    not flagged    a read on request finds one of `WITHOUT_ACCESS`              flagged
    not flagged    a sweep finds `transitioning`                                flagged
    flagged        any update finds another state, or cannot read the state     not flagged

The kernel's value can be stale. Time alone never clears a flag, because a long transition looks the same.
"""

from collections.abc import Callable, Iterable
from math import inf

TRANSITIONING = "transitioning"
WITHOUT_ACCESS = (TRANSITIONING, "unavailable", "offline")
"""`standby` is not among them, because a failover makes such a path usable."""
SWEEP_SECONDS_PER_DEVICE = 0.3
"""The pause after a sweep grows with its cost. With 200 paths, sweeps add less than 5 % to the files that an idle agent opens."""
MIN_SWEEP_SECONDS = 20.0
MAX_SWEEP_SECONDS = 60.0


class AccessStates:
    """The flagged devices of one reader. `read` returns the ALUA state of a device, or "" if it is unknown."""

    def __init__(self, read: Callable[[str], str]) -> None:
        self._read = read
        self._flagged: dict[str, str] = {}
        self._is_requested = False
        self._next_sweep = -inf

    def sweep(self, devices: Iterable[str], now: float) -> None:
        """Flag the devices that are in transition, if a sweep is due. `now` is in monotonic seconds. This call blocks."""
        if now < self._next_sweep or self._is_requested:
            return
        names = list(devices)
        self._flagged = self._flagged | {name: TRANSITIONING for name in names if self._read(name) == TRANSITIONING}
        self._next_sweep = now + min(max(len(names) * SWEEP_SECONDS_PER_DEVICE, MIN_SWEEP_SECONDS), MAX_SWEEP_SECONDS)

    def request(self) -> None:
        """Make the next update read all devices."""
        self._is_requested = True

    def update(self, devices: Iterable[str]) -> dict[str, str]:
        """Return the state of each flagged device. `devices` is consumed only after a request. This call blocks."""
        names = devices if self._is_requested else self._flagged
        self._flagged = {name: state for name in names if (state := self._read(name)) in WITHOUT_ACCESS}
        self._is_requested = False
        return self._flagged

"""The SCSI devices whose ALUA state allows no I/O, although multipathd may list them as working.

multipathd's checker keeps the last state of a path for 30 s while its port is in transition. The kernel's `access_state` knows earlier,
but no event announces a change. All devices are therefore read only on request, and an idle host reads nothing.

    device         event                                                        next state
    not flagged    a read on request finds one of `WITHOUT_ACCESS`              flagged
    flagged        any update finds another state, or cannot read the state     not flagged

The kernel's value can be stale. Time alone never clears a flag, because a long transition looks the same.
"""

from collections.abc import Callable, Iterable

WITHOUT_ACCESS = ("transitioning", "unavailable", "offline")
"""`standby` is not among them, because a failover makes such a path usable."""


class AccessStates:
    """The flagged devices of one reader. `read` returns the ALUA state of a device, or "" if it is unknown."""

    def __init__(self, read: Callable[[str], str]) -> None:
        self._read = read
        self._flagged: dict[str, str] = {}
        self._is_requested = False

    def request(self) -> None:
        """Make the next update read all devices."""
        self._is_requested = True

    def update(self, devices: Iterable[str]) -> dict[str, str]:
        """Return the state of each flagged device. `devices` is consumed only after a request. This call blocks."""
        names = devices if self._is_requested else self._flagged
        self._flagged = {name: state for name in names if (state := self._read(name)) in WITHOUT_ACCESS}
        self._is_requested = False
        return self._flagged

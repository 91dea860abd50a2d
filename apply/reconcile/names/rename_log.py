"""The report of each rename that has happened, whether an apply, its rollback or another program has caused it."""

import contextlib
from collections.abc import Callable, Mapping

from apply.multipathd.client import MultipathdError
from apply.multipathd.control import DaemonControl
from apply.volumes.names.model import Rename


class RenameLog:
    """The last known names of one host's maps. It compares what multipathd shows, because a planned rename can fail.

    A rename while the agent is stopped, or in the moment before it crashes, is not reported.
    """

    def __init__(self, report: Callable[[Rename], None]) -> None:
        self._report = report
        self._names: Mapping[str, str] = {}
        self._expects_renames = False

    def observe(self, names: Mapping[str, str]) -> None:
        """Report the renames since the last call. `names` are by WWID, and must be newer than those of that call."""
        before = self._names
        self._names = names
        if names == before:
            return
        for wwid in sorted(names.keys() & before.keys()):
            if names[wwid] != before[wwid]:
                self._report(Rename(wwid, before[wwid], names[wwid]))

    def expect_renames(self) -> None:
        """Note that a `reconfigure` is about to rename maps."""
        self._expects_renames = True

    async def finish(self, daemon: DaemonControl) -> None:
        """Report the renames of the attempt that has ended. If multipathd does not answer, the next attempt reports them."""
        if not self._expects_renames:
            return
        self._expects_renames = False
        with contextlib.suppress(MultipathdError):
            self.observe({wwid: state.name for wwid, state in (await daemon.read_map_states()).maps.items()})

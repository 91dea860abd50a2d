"""Creation of the missing maps of configured LUNs, and its deferral.

A LUN gets its map in two ways: from the `reconfigure` after its WWID has entered the allow-list, or from `multipathd add map`. Each
`MapCheck` can defer both for single LUNs. The rest of the apply continues, and each later apply asks again.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence

from apply.multipathd.control import DaemonControl
from apply.multipathd.topology import sanitize
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.sizes import sizes_differ
from apply.volumes.direct_use import STOP_USING
from apply.volumes.names.model import Blocker
from store.codes.finding import Finding
from store.codes.host import WWID_CREATE_FAILED
from store.document import keys_not_in

DirectUse = Callable[[Collection[str]], Awaitable[str]]
"""A function that returns what uses one of the given path devices directly, or an empty string."""
MapCheck = Callable[[Mapping[str, Collection[str]]], Awaitable[Mapping[str, Blocker]]]
"""A function that gets the path devices of LUNs without a map, and returns why some must not get one now. Both are by WWID."""


class MissingMaps:
    """The creator of missing maps on the host whose name is `node`."""

    def __init__(self, daemon: DaemonControl, guard: MapGuard, direct_use: DirectUse, checks: Sequence[MapCheck], node: str) -> None:
        self._daemon = daemon
        self._guard = guard
        self._direct_use = direct_use
        self._checks = checks
        self._node = node

    async def deferred(self, disks: Mapping[str, Collection[str]]) -> dict[str, Finding]:
        """Return an error for each LUN with these path devices that must not get a map now, by WWID."""
        errors = {}
        for check in self._checks:
            remaining = {wwid: devices for wwid, devices in disks.items() if wwid not in errors}
            if not remaining:
                break
            for wwid, obstacle in (await check(remaining)).items():
                errors[wwid] = self._skipped(wwid, sanitize(obstacle.reason), obstacle.step)
        return errors

    async def create(self, configured: Collection[str]) -> tuple[bool, dict[str, Finding]]:
        """Run `add map` for each configured LUN that had paths but no map in the last snapshot. Raises MultipathdError.

        Returns whether any map was requested, and an error for each LUN that was skipped, by WWID. A LUN is skipped while one of its path
        devices is used directly, because writes through the map and through the device would not see each other.
        """
        live = self._daemon.last
        missing = live.disks_without_map(keys_not_in(configured, live.maps)) if live is not None else {}
        if not missing:
            return False, {}
        skipped = await self.deferred(missing)
        snapshot = await self._guard.snapshot()
        requested = False
        stale = await self._guard.maps_with_stale_paths(snapshot, wanted=missing)
        for wwid in missing:
            paths = snapshot.paths.get(wwid)
            if wwid in snapshot.maps or wwid in skipped or not paths:
                continue
            if use := await self._direct_use(paths):
                skipped[wwid] = self._skipped(wwid, use, STOP_USING)
            elif wwid in stale:
                skipped[wwid] = stale[wwid]
            elif sizes_differ(paths):
                skipped[wwid] = self._skipped(wwid, "its paths differ in size", "Rescan its paths")
            else:
                await self._daemon.add_map(wwid)
                requested = True
        return requested, skipped

    def _skipped(self, wwid: str, cause: str, action: str) -> Finding:
        hint = f"{action}. Then run `pathmesh apply --now` on {self._node}"
        return Finding(WWID_CREATE_FAILED, f"the map of {wwid} was not created: {cause}", hint, ids=(wwid,))

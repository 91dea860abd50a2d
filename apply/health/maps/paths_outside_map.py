"""Path devices that exist on the host but are not part of their LUN's map."""

from collections.abc import Callable, Mapping

from apply.multipathd.topology import Topology

GRACE_SECONDS = 5.0
"""How long udev and multipathd may take to add a new device to its map."""


class OutsidePaths:
    """Remembers since when each device has been outside its map, so that a path that is just being added is not reported."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, str], float] = {}

    def update(
        self, disks: Mapping[str, str], topology: Topology | None, size_of: Callable[[str], int | None], now: float
    ) -> dict[str, dict[str, int]]:
        """Return, by WWID, the sizes of the devices that have been outside their map for the grace time.

        `disks` maps the host's SCSI devices to their WWIDs, and `now` is monotonic. A device of size 0 is unmapped and is ignored.
        """
        maps = topology.by_wwid if topology is not None and disks else {}
        members = {path.dev for mpath in maps.values() for group in mpath.path_groups for path in group.paths}
        self._since = {(wwid, dev): self._since.get((wwid, dev), now) for dev, wwid in disks.items() if dev not in members and wwid in maps}
        outside: dict[str, dict[str, int]] = {}
        for (wwid, dev), since in self._since.items():
            if now - since >= GRACE_SECONDS and (size := size_of(dev)):
                outside.setdefault(wwid, {})[dev] = size
        return outside

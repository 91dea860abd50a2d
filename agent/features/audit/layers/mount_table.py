"""The mounts that a host has now, by their places."""

from collections.abc import Iterable
from pathlib import PurePosixPath

from apply.host.kernel.mounts import Mount


class MountTable:
    """The topmost mount at each place, without the directories that a sandbox has bound onto themselves."""

    def __init__(self, mounts: Iterable[Mount]) -> None:
        self.by_place: dict[str, Mount] = {}
        real = (mount for mount in mounts if mount.kind != "autofs")
        for mount in sorted(real, key=lambda mount: len(mount.where)):
            above = self._first_at(PurePosixPath(mount.where).parents)
            if above is None or not _shows(mount, above, mount.where):
                self.by_place[mount.where] = mount

    def place_containing(self, path: str) -> str:
        """Return the place of the mount that contains a path."""
        start = PurePosixPath(path)
        mount = self._first_at((start, *start.parents))
        return mount.where if mount else "/"

    def origin_of_bind(self, mount: Mount, source: str) -> Mount | None:
        """Return the mount that contains the directory `source`, provided that `mount` shows that directory."""
        origin = self.by_place.get(self.place_containing(source))
        if origin is None or not _shows(mount, origin, source):
            return None
        return origin

    def _first_at(self, places: Iterable[PurePosixPath]) -> Mount | None:
        for place in places:
            if mount := self.by_place.get(str(place)):
                return mount
        return None


def _shows(mount: Mount, other: Mount, path: str) -> bool:
    """Return whether a mount shows the directory that `path` leads to through the `other` mount."""
    return mount.number == other.number and PurePosixPath(mount.inside) == other.inside / PurePosixPath(path).relative_to(other.where)

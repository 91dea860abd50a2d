"""A rename, the verdict on it, and the interface of the check. This module does no I/O."""

from collections.abc import Collection, Mapping
from typing import NamedTuple, Protocol


class Rename(NamedTuple):
    """The change of one map's name. The map need not exist. `new` is empty if the map is removed, or if multipathd invents the name."""

    wwid: str
    old: str
    new: str


class RenameVerdict(NamedTuple):
    """The result for one rename. The defaults describe a free map."""

    obstacle: str = ""
    """Why the map must keep its name, as a clause that follows "because"."""
    may_stop_user: bool = False
    """Whether the obstacle is a running user, or may hide one."""
    is_unknown: bool = False
    """Whether a source of the users could not be read."""
    needed_by: str = ""
    """The description of a file that already has the new name."""
    is_awaited: bool = False
    """Whether the boot is waiting for the new name."""


class RenameCheck(Protocol):
    """The check that runs before maps are renamed."""

    async def verdicts(self, renames: Collection[Rename]) -> Mapping[str, RenameVerdict]:
        """Return the verdict on each rename by WWID, from a new reading of the host."""

    async def users_of_paths(self, disks: Mapping[str, Collection[str]]) -> Mapping[str, str]:
        """Return why LUNs must not get a map, which takes all links from their paths. `disks` and the result are by WWID."""


class NullRenameCheck:
    """The check of a host without block devices."""

    async def verdicts(self, renames: Collection[Rename]) -> Mapping[str, RenameVerdict]:
        return {rename.wwid: RenameVerdict() for rename in renames}

    async def users_of_paths(self, disks: Mapping[str, Collection[str]]) -> Mapping[str, str]:
        return {}

"""A rename, the verdict on it, and the interface of the check. This module does no I/O."""

from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import NamedTuple, Protocol


class Rename(NamedTuple):
    """The change of one map's name. The map need not exist. `new` is empty if the map is removed, or if multipathd invents the name."""

    wwid: str
    old: str
    new: str
    is_quick: bool = False
    """Whether to leave out LVM's filters and the open files, because the map is removed, or only a running user may stop the rename."""

    @property
    def is_removal(self) -> bool:
        """Whether the map is removed."""
        return self.is_quick and not self.new


class Blocker(NamedTuple):
    """A reason to withhold a rename or an activation, as a clause that follows "because", and the step that removes it."""

    reason: str
    step: str


class ClusterTool(StrEnum):
    """A program whose settings are the same on all nodes of a failover cluster. The values are reported to other nodes."""

    SBD = "sbd"
    PACEMAKER = "pacemaker"


_STEPS: Mapping[str, str] = {
    ClusterTool.SBD: (
        "Replace the name in SBD's settings with the device's dm-uuid link in /dev/disk/by-id. SBD reads them only when it starts, so "
        "restart the cluster services on one node after another. Then run `pathmesh apply --now` <fixed:on every node>"
    ),
    ClusterTool.PACEMAKER: (
        "Stop the Pacemaker resource, and edit it to use the new name or the device's dm-uuid link in /dev/disk/by-id. "
        "Run `pathmesh apply --now` <fixed:on every node>, and then start the resource"
    ),
}


def step_for_tools(tools: Collection[str]) -> str:
    """Return the step for a name that these cluster tools use. A tool that only a later version knows has none."""
    return ". ".join(step for tool, step in _STEPS.items() if tool in tools)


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
    step: str = ""
    """What the admin must do, if the general advice for a kept name does not apply."""
    opener: str = ""
    """A clause about a process that has the map or a partition open, or may have. It is no obstacle, but the map is not free."""
    is_being_checked: bool = False
    """Whether a file system check is among these processes. Only `apply --now` renames the map then."""
    is_for_guests: bool = False
    """Whether the obstacle is that a guest's configuration has the name, or may have it."""


class RenameCheck(Protocol):
    """The check that runs before maps are renamed."""

    async def verdicts(self, renames: Collection[Rename]) -> Mapping[str, RenameVerdict]:
        """Return the verdict on each rename by WWID, from a new reading of the host."""

    async def users_of_paths(self, disks: Mapping[str, Collection[str]]) -> Mapping[str, str]:
        """Return why LUNs must not get a map, which takes all links from their paths. `disks` and the result are by WWID."""

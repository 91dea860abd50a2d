"""The volumes that only one node may have active, and the words for the danger. This module does no I/O.

Each kernel keeps the metadata of a thin pool or a copy-on-write snapshot in memory. A second node that activates one overwrites the first
node's changes, so that data is lost although it was synced. A plain volume is harmed only if two nodes write to it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

from apply.cells.storage import VolumeList
from apply.volumes.activation.list_step import list_step
from store.errors import abbreviate_list

_MAX_NAMED = 2


class Kind(StrEnum):
    """The kinds of exclusive volumes. The values precede a name in messages."""

    POOL = "thin pool"
    SNAPSHOT = "snapshot"
    UNLISTED = "a thin pool or a snapshot in"
    """Any of a group's, because the node's report has no room for all."""


class ExclusiveVolume(NamedTuple):
    """A volume that a node had active at its last report. `name` is `group/volume`, and `uuid` the volume's, without dashes."""

    node: str
    kind: Kind
    name: str
    uuid: str = ""

    @property
    def group(self) -> str:
        """The name of the volume group."""
        return self.name.partition("/")[0]


ByLun = Mapping[str, Sequence[ExclusiveVolume]]
"""The exclusive volumes of each LUN's groups, by WWID."""


def elsewhere(volumes: ByLun, node: str) -> dict[str, list[ExclusiveVolume]]:
    """Return the volumes that a node must not activate. One that it has active already cannot be protected any more."""
    by_lun = {}
    for wwid, of_lun in volumes.items():
        own = {volume.uuid for volume in of_lun if volume.node == node and volume.uuid}
        if others := [volume for volume in of_lun if volume.node != node and volume.uuid not in own]:
            by_lun[wwid] = others
    return by_lun


def describe(volumes: Iterable[ExclusiveVolume]) -> str:
    """Return the volumes with their nodes, as the object of "activate"."""
    return abbreviate_list([f"{volume.kind} {volume.name} (active on {volume.node})" for volume in sorted(volumes)], _MAX_NAMED)


def prevention(node: str, volumes: Collection[ExclusiveVolume], volume_list: VolumeList | None = None) -> str:
    """Return the step that keeps a node from activating these volumes. It has no final full stop."""
    return list_step(node, volume_list, {volume.group for volume in volumes})

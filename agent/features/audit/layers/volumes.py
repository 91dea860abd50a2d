"""The layers of LVM's volume groups and logical volumes, according to LVM's own reports."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.layers.model import Layer, fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import RETURNS, Kind, Verdict
from apply.multipathd.topology import sanitize
from apply.volumes.lvm import SKIP_FLAG, VOLUME_FLAG
from apply.volumes.vg_report import AUTOACTIVATION
from store.codes.audit.mounts import VG_HIDDEN, VOLUME_NOT_ACTIVATED
from store.codes.host import PROGRAM_MISSING
from store.errors import UnavailableError

_FLAGS = {SKIP_FLAG: "its activation skip flag", VOLUME_FLAG: "its autoactivation flag", AUTOACTIVATION: "its group's autoactivation flag"}
_ALLOW_ACTIVATION = (
    "If a service activates it, accept this warning. For a guest of libvirt, define a pool of the type `logical` with autostart. "
    "Allow the volume's autoactivation only if no other host uses its group"
)


class LvmAnswer(NamedTuple):
    """The names and UUIDs of the complete groups, and the result of `Lvm.boot_obstacles`."""

    groups: Collection[str] = ()
    obstacles: Mapping[str, Sequence[str]] = {}
    error: UnavailableError | None = None
    dead_luns: Collection[str] = ()
    """The LUNs without a working path. LVM does not find their groups, whatever its settings are."""


class Volumes:
    """The verdicts on one host. LVM should run only if a layer needs it, so `answer` can be None, and `was_needed` shows that."""

    def __init__(self, boot: NextBoot, answer: LvmAnswer | None) -> None:
        self._boot = boot
        self._answer = answer or LvmAnswer()
        self.was_needed = False

    def group(self, name: str, uuid: str, luns: Collection[str], below: Sequence[Layer]) -> Layer:
        """Return the layer of a group. Its UUID is known only if it has an active volume."""
        self.was_needed = True
        answer = self._answer
        if answer.error is not None and answer.error.code == PROGRAM_MISSING:
            verdict = fails("LVM is not installed", "Install lvm2")
        elif answer.error is not None:
            verdict = unreadable(sanitize(answer.error.message))
        elif any(wwid in answer.dead_luns for wwid in luns):
            verdict = unreadable("a LUN of the group is not known to have a working path", "Restore the paths")
        elif (uuid or name) in answer.groups:
            verdict = returns("LVM finds all of its physical volumes")
        else:
            verdict = fails("LVM does not find all of its devices", "", VG_HIDDEN)
        return Layer(Kind.GROUP, sanitize(name), verdict, below)

    def verdict(self, name: str, group: Layer, activator: str) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on the volume `group/volume`, and the software that it needs.

        The `activator` is the storage or the pool that activates the volume before it is used, if any.
        """
        if group.verdict.result != RETURNS:
            return returns("LVM decides on it only after it has found the volume group"), ()
        obstacles = self._answer.obstacles.get(name)
        if obstacles is None:
            return not_checked("LVM does not list the volume", "Check it with `lvs --readonly`", VOLUME_NOT_ACTIVATED), ()
        if activator:
            obstacles = [obstacle for obstacle in obstacles if obstacle == "volume_list"]
        if obstacles:
            return fails(
                f"LVM would not activate it because of {describe_obstacles(obstacles)}", _ALLOW_ACTIVATION, VOLUME_NOT_ACTIVATED
            ), ()
        if activator:
            return returns(f"{activator} activates it"), ()
        software = self._boot.software("lvm2", programs=["lvm"], rules=["69-*lvm*", "56-lvm|11-dm-lvm"])
        return returns("LVM's flags and settings let it activate the volume when the group is complete"), software


def describe_obstacles(obstacles: Sequence[str]) -> str:
    """Return the flags and settings from `Lvm.boot_obstacles` for people."""
    return " and ".join(_FLAGS.get(obstacle, f"{obstacle} in lvm.conf") for obstacle in obstacles)

"""The guard that keeps this node from making LVM activate a thin pool or a snapshot that another node has active.

`prediction` lists the events that start the activation. Each step that causes one asks this guard, and waits only for the LUN concerned:

    step                                                 LVM would activate    LVM cannot be asked
    a rename, a resize, the reload of a repair           waits                 waits
    a new map                                            waits                 goes on
    an apply that would rename or grow another map       waits                 goes on
    a rescan, a login, a returning path, a rollback      goes on with a note, because it ends an outage

`agent.edits.activation_checks` refuses the write beforehand if a reachable node would have to wait. No program is started for a LUN
without such a volume on another node.
"""

import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from apply.cells.tasks import Activation, LunInspection
from apply.host.run_command import ProgramRunner
from apply.volumes.activation.exclusive import ExclusiveVolume, describe, prevention
from apply.volumes.activation.prediction import Elsewhere
from apply.volumes.activation.volume_list import online_groups, read_present_list
from apply.volumes.lvm import Lvm
from apply.volumes.names.model import Blocker
from store.errors import UnavailableError
from store.threads import run_in_thread


async def _not_inspected(wwid: str) -> LunInspection:
    return LunInspection()


async def _no_wait() -> None:
    pass


@dataclass(frozen=True)
class ActivationGuard:
    """The guard of the host `node`. The defaults describe a host without peers. The steps that it returns have no final full stop."""

    node: str = "this node"
    elsewhere: Elsewhere = dict
    await_reports: Callable[[], Awaitable[None]] = _no_wait
    """Waits briefly after the agent's start, because a change can arrive before the peers' reports."""
    inspect: Callable[[str], Awaitable[LunInspection]] = _not_inspected
    root: Path = Path("/")
    programs: ProgramRunner | None = None

    async def of_maps(self, wwids: Collection[str]) -> dict[str, Blocker]:
        """Return why the maps of these LUNs must not be renamed, resized or reloaded now, by WWID."""
        obstacles = {}
        for wwid, held in (await self._exposed_by_reports(wwids)).items():
            inspection = await self.inspect(wwid)
            activation = activation_in(inspection)
            lacks_map = inspection.complete and not inspection.map_name
            if not lacks_map and (obstacle := danger(self.node, held, activation) or doubt(self.node, held, activation)):
                obstacles[wwid] = obstacle
        return obstacles

    async def proven(self, wwids: Collection[str]) -> dict[str, Blocker]:
        """Like `of_maps`, for a step that goes on if LVM cannot be asked, such as a new map."""
        obstacles = {}
        for wwid, held in (await self._exposed_by_reports(wwids)).items():
            if obstacle := danger(self.node, held, activation_in(await self.inspect(wwid))):
                obstacles[wwid] = obstacle
        return obstacles

    async def risks(self, wwids: Collection[str]) -> dict[str, Blocker]:
        """Return what an event that nothing may delay could activate on these LUNs, by WWID. No disk is read."""
        exposed = await self._exposed(wwids)
        entries = None
        if exposed and self.programs is not None:
            with contextlib.suppress(UnavailableError):
                entries = await read_present_list(Lvm(self.programs, self.root))
        risks = {}
        for wwid, held in exposed.items():
            if listed := [volume for volume in held if entries is None or _may_match(entries, volume)]:
                risks[wwid] = Blocker(f"LVM may activate {describe(listed)}", prevention(self.node, listed))
        return risks

    async def _exposed_by_reports(self, wwids: Collection[str]) -> Mapping[str, list[ExclusiveVolume]]:
        if wwids:
            await self.await_reports()
        return await self._exposed(wwids)

    async def _exposed(self, wwids: Collection[str]) -> Mapping[str, list[ExclusiveVolume]]:
        """Return the other nodes' volumes on these LUNs, except in the groups that LVM has autoactivated here and now leaves alone."""
        held = self.elsewhere() if wwids else {}
        guarded = sorted(wwid for wwid in held if wwid in wwids)
        online = await run_in_thread(online_groups, self.root) if guarded else ()
        exposed = {wwid: [volume for volume in held[wwid] if volume.group not in online] for wwid in guarded}
        return {wwid: volumes for wwid, volumes in exposed.items() if volumes}


def activation_in(inspection: LunInspection) -> Activation:
    """Return the prediction in an inspection. One that has failed predicts nothing."""
    return inspection.activation or Activation(unknown=next(iter(inspection.unknown), "the inspection has failed"))


def danger(node: str, held: Collection[ExclusiveVolume], activation: Activation) -> Blocker | None:
    """Return the obstacle if a node would activate one of the volumes that others have active."""
    endangered = [volume for volume in held if volume.name in activation.endangered]
    if not endangered:
        return None
    return Blocker(f"LVM would activate {describe(endangered)}, which loses data", prevention(node, endangered, activation.volume_list))


def doubt(node: str, held: Collection[ExclusiveVolume], activation: Activation) -> Blocker | None:
    """Return the obstacle if it is unknown whether a node would activate one of these volumes."""
    if not held or not activation.unknown:
        return None
    step = f"Remove that cause on {node}"
    return Blocker(f"LVM may activate {describe(held)}, and cannot be asked: {activation.unknown}", step)


def _may_match(entries: Collection[str], volume: ExclusiveVolume) -> bool:
    """Return whether a host's list may allow a volume. An admin who has listed single volumes of its group has left it out on purpose."""
    return any(entry.startswith("@") or entry in (volume.group, volume.name) for entry in entries)

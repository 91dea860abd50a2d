"""The rule that decides whether a map may lose its name now.

systemd ties a mount from fstab to the name in /dev/mapper that the kernel's mount table shows, whatever name fstab has. When that name
disappears, systemd stops the mount and its services. It does the same to an encrypted volume. Logical volumes, swap areas and processes
that have the map open do not notice a rename, and are no obstacle. LVM's next command can, through its filters (see `filters`).
Other programs notice it at their next start (see `guests`, `program_files` and `md_members`).
"""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from apply.host.run_command import ProgramRunner
from apply.volumes.inventory.reader import describe_unread
from apply.volumes.names.filter_facts import find_filter_obstacle, read_filters
from apply.volumes.names.guests import GuestDisks, guest_obstacle, unknown_guests_obstacle
from apply.volumes.names.md_members import md_listings, md_obstacle
from apply.volumes.names.model import Rename, RenameVerdict, step_for_tools
from apply.volumes.names.systemd import SystemdState, read_systemd, running_bound_units
from apply.volumes.names.users import NameUsers
from store.errors import UnavailableError
from store.threads import run_in_thread


@dataclass(frozen=True)
class HostRenameCheck:
    """The check of the host below `root`. Without `programs`, as on a simulated host, neither systemd nor LVM is asked."""

    root: Path
    programs: ProgramRunner | None
    has_storage_tools: bool = True
    """Whether the settings allow LVM and the programs that read disks."""
    read_guests: Callable[[], Awaitable[GuestDisks]] | None = None

    async def verdicts(self, renames: Collection[Rename]) -> Mapping[str, RenameVerdict]:
        if not renames:
            return {}
        verdicts, users = await run_in_thread(self._judge_all, renames, SystemdState())
        guests = await self._guests(renames, verdicts)
        first = verdicts | await run_in_thread(_guest_verdicts, renames, guests, users)
        unhindered = [rename for rename in renames if not rename.is_quick and not first[rename.wwid].obstacle]
        first |= await self._slow_verdicts(unhindered, users)
        final = await self._with_systemd(renames, verdicts, users)
        # An obstacle that has vanished between the two readings still counts, because the filters were not checked for its map.
        final = {wwid: verdict if verdict.obstacle else _with_findings(verdict, first[wwid]) for wwid, verdict in final.items()}
        return {wwid: _with_unknown_guests(verdict, guests.unknown) for wwid, verdict in final.items()}

    async def _guests(self, renames: Collection[Rename], verdicts: Mapping[str, RenameVerdict]) -> GuestDisks:
        """Read the guests if they can decide. They never prevent a rollback, which must not wait for a pmxcfs that hangs."""
        may_decide = any((rename.is_removal or not rename.is_quick) and not verdicts[rename.wwid].obstacle for rename in renames)
        return await self.read_guests() if may_decide and self.read_guests is not None else GuestDisks()

    async def _slow_verdicts(self, renames: Collection[Rename], users: NameUsers) -> dict[str, RenameVerdict]:
        """Return what LVM's filters and the open files show. Neither counts as a running user, so neither prevents a rollback."""
        programs = self.programs if self.has_storage_tools else None
        filters = await read_filters(self.root, programs) if renames else None
        verdicts = {}
        for rename in renames:
            if filters is not None and (obstacle := await find_filter_obstacle(filters, users, rename, programs)):
                verdicts[rename.wwid] = RenameVerdict(obstacle.reason, step=obstacle.step)
            else:
                opener = await run_in_thread(users.opener, rename.wwid)
                is_being_checked = bool(opener) and await run_in_thread(users.is_being_checked, rename.wwid)
                verdicts[rename.wwid] = RenameVerdict(opener=opener, is_being_checked=is_being_checked)
        return verdicts

    async def _with_systemd(
        self, renames: Collection[Rename], verdicts: dict[str, RenameVerdict], users: NameUsers
    ) -> dict[str, RenameVerdict]:
        # A name can be kept for months, and its checks should start no program.
        undecided = {rename.wwid: rename for rename in renames if not verdicts[rename.wwid].may_stop_user}
        if self.programs is None or not undecided or not await self._runs_systemd():
            return verdicts
        paths = await run_in_thread(lambda: [path for rename in undecided.values() for path in users.endangered_paths(rename)])
        try:
            systemd = await read_systemd(self.programs, paths, await run_in_thread(users.automount_points))
        except UnavailableError as error:
            return verdicts | {wwid: _unknown(verdicts[wwid], error.message) for wwid in undecided}
        # systemd can take seconds to answer, so the mounts are read again afterwards.
        final, _ = await run_in_thread(self._judge_all, undecided.values(), systemd)
        return verdicts | final

    async def users_of_paths(self, disks: Mapping[str, Collection[str]]) -> Mapping[str, str]:
        # A mount needs no check, because the kernel puts no map on a mounted disk.
        if self.programs is None or not disks or not await self._runs_systemd():
            return {}
        users = await run_in_thread(NameUsers, self.root, SystemdState())
        wwids = await run_in_thread(lambda: {link: wwid for wwid, names in disks.items() for link in users.links_of_disks(names)})
        try:
            units = await running_bound_units(self.programs, sorted(wwids))
        except UnavailableError as error:
            return dict.fromkeys(disks, f"their users are unknown ({error.message})")
        return {wwid: f"the unit {units[link]} is bound to {link}" for link, wwid in sorted(wwids.items()) if link in units}

    async def _runs_systemd(self) -> bool:
        return await run_in_thread((self.root / "run/systemd/system").is_dir)  # the test of sd_booted(3)

    def _judge_all(self, renames: Collection[Rename], systemd: SystemdState) -> tuple[dict[str, RenameVerdict], NameUsers]:
        users = NameUsers(self.root, systemd)
        return {rename.wwid: judge_rename(rename, users, systemd) for rename in renames}, users


def judge_rename(rename: Rename, users: NameUsers, systemd: SystemdState) -> RenameVerdict:
    """Return the verdict on one rename. This call blocks."""
    needed_by = users.file_with(rename.new, rename.old) if rename.new else ""
    step = step_for_tools(users.cluster_tools_with(rename.old, rename.new))
    verdict = RenameVerdict(needed_by=needed_by, is_awaited=systemd.is_booting and bool(needed_by), step=step)
    if user := users.running_user(rename.wwid) or users.bound_unit(rename):
        return verdict._replace(obstacle=user, may_stop_user=True)
    file = users.file_with(rename.old, rename.new)
    if users.unread:
        return _unknown(verdict, describe_unread(users.unread)[0])
    if file:
        return verdict._replace(obstacle=file)
    if by_md := md_obstacle(rename, md_listings(users, rename.wwid, rename.old)):
        return verdict._replace(obstacle=by_md.reason, step=by_md.step)
    if unread := users.unread_program_file():
        return verdict._replace(obstacle=unread, step="Make the file readable. Then run `pathmesh apply --now` <place:on that node>")
    if systemd.is_stopping:
        return verdict._replace(obstacle="the host is shutting down")
    # A pending mount may lead to any map, because its device or its link may not exist yet.
    may_get_user = systemd.has_mount_jobs or users.has_mount_entry(rename.wwid)
    if systemd.is_booting and may_get_user and not verdict.is_awaited:
        return verdict._replace(obstacle="the host is still booting, and may be about to mount it")
    return verdict


def _guest_verdicts(renames: Collection[Rename], guests: GuestDisks, users: NameUsers) -> dict[str, RenameVerdict]:
    """Return the verdicts on the maps whose names guests use. This call blocks."""
    verdicts = {}
    for rename in renames:
        if disks := [disk for disk in guests.disks if rename.old in disk.path and users.has_name(disk.path, rename.old, rename.new)]:
            obstacle = guest_obstacle(rename, disks)
            verdicts[rename.wwid] = RenameVerdict(obstacle.reason, step=obstacle.step, is_for_guests=True)
    return verdicts


def _with_unknown_guests(verdict: RenameVerdict, cause: str) -> RenameVerdict:
    # pmxcfs starts late, so a boot that waits for the new name would wait in vain.
    if not cause or verdict.obstacle or verdict.is_awaited:
        return verdict
    obstacle = unknown_guests_obstacle(cause)
    return verdict._replace(obstacle=obstacle.reason, step=obstacle.step, is_for_guests=True)


def _with_findings(verdict: RenameVerdict, earlier: RenameVerdict) -> RenameVerdict:
    verdict = verdict._replace(obstacle=earlier.obstacle, step=earlier.step, is_for_guests=earlier.is_for_guests)
    return verdict._replace(opener=earlier.opener, is_being_checked=earlier.is_being_checked)


def _unknown(verdict: RenameVerdict, cause: str) -> RenameVerdict:
    return verdict._replace(obstacle=f"its users are unknown ({cause})", may_stop_user=True, is_unknown=True)

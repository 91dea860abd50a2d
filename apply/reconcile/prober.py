"""The answers of this host to the planner's probes (`apply.reconcile.probes`)."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from apply.files.host_paths import HostPaths
from apply.host.kernel.disks import dm_uuid
from apply.multipathd.client import AgentOverloaded, MultipathdError
from apply.multipathd.control import DaemonControl
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile import probes
from apply.reconcile.host import ReconcileHost
from apply.reconcile.maps.missing import MissingMaps
from apply.reconcile.maps.reconfigure_guard import MapGuard
from apply.reconcile.maps.registrations import ReservationKeys, check_reservation_keys
from apply.reconcile.observation import Observation
from apply.reconcile.plan import Plan, UsedMaps
from apply.reconcile.preflight import conflict_error
from apply.reconcile.probes import Answer, Planning, Probe
from apply.volumes.boot.entries import read_entries
from apply.volumes.in_use import UsageCheck, entry_with_name, refers_to_lun
from apply.volumes.inventory.reader import describe_unread
from store.codes.finding import Finding, finding
from store.codes.host import ALIAS_CONFLICT, FOREIGN_MAP_AFFECTED
from store.errors import PathmeshError, UnavailableError
from store.shell import in_sentence
from store.threads import run_in_thread


class Prober:
    """The answers of one host."""

    def __init__(self, paths: HostPaths, host: ReconcileHost, daemon: DaemonControl, guard: MapGuard, missing: MissingMaps) -> None:
        self._host = host
        self._daemon = daemon
        self._readers: Mapping[Probe[Any, Any], Callable[[Any], Awaitable[Any]]] = {
            probes.SNAPSHOT: self._snapshot,
            probes.MAP_STATES: lambda _: guard.snapshot(),
            probes.STALE_PATHS: lambda subject: guard.maps_with_stale_paths(*subject),
            probes.BLOCKED_DEVICES: lambda _: run_in_thread(host.blocked),
            probes.STALLED_DEVICES: host.stalled,
            probes.SILENT_PATHS: host.silent_paths,
            probes.UDEV_PROPERTIES: lambda devices: run_in_thread(lambda: {device: host.udev_properties(device) for device in devices}),
            probes.KERNEL_LUNS: self._kernel_luns,
            probes.GUESTS_OF_LUNS: self._guests_of_luns,
            probes.OPEN_PATHS: host.open_paths,
            probes.MAP_USERS: partial(_map_users, host.in_use),
            probes.RUNNING_USERS: partial(_map_users, host.in_use_now),
            probes.NEW_MAP_ERRORS: missing.deferred,
            probes.PATH_USERS: host.renames.users_of_paths,
            probes.BINDINGS: lambda live: run_in_thread(bound_names, paths, live),
            probes.RENAME_VERDICTS: host.renames.verdicts,
            probes.POSSIBLE_ACTIVATION: host.activation.of_maps,
            probes.PROVEN_ACTIVATION: host.activation.proven,
            probes.OTHER_DEVICES: lambda names: run_in_thread(other_devices, paths, names),
            probes.BOOT_NAMES: lambda names: run_in_thread(check_boot_names, paths.root, names),
            probes.REGISTERED_KEYS: self._registered_keys,
        }

    async def run(self, planning: Planning[Answer]) -> Answer:
        """Run the computation in worker threads, and answer each of its probes from a new reading of the host."""
        proceed = partial(planning.send, None)
        while True:
            probe, value = await run_in_thread(_until_probe, proceed)
            if probe is None:
                return value  # type: ignore[no-any-return]
            try:
                proceed = partial(planning.send, await self._readers[probe](value))
            except PathmeshError as error:
                proceed = partial(planning.throw, overload_or(error).detached())

    async def _snapshot(self, _: Observation) -> DaemonSnapshot | PathmeshError:
        try:
            return await self._daemon.read()
        except MultipathdError as error:
            return overload_or(error).detached()

    async def _kernel_luns(self, _: Observation) -> tuple[Collection[str], Collection[str]]:
        return await run_in_thread(self._host.attached), self._host.arriving()

    async def _guests_of_luns(self, names: Mapping[str, str]) -> dict[str, str]:
        disks = (await self._host.guest_disks()).disks
        return {wwid: disk.guest for wwid, name in names.items() for disk in disks if refers_to_lun(disk.path, wwid, name)}

    async def _registered_keys(self, plan: Plan) -> list[Finding]:
        wanted = plan.target.rendered
        before = ReservationKeys(plan.host.saved_main, plan.host.saved_overrides.merged("defaults"))
        after = ReservationKeys(wanted.main, wanted.overrides.merged("defaults"))
        return await check_reservation_keys(before, after, plan.snapshot, self._daemon.ask)


async def _map_users(check: UsageCheck, names: Mapping[str, str]) -> UsedMaps:
    return {wwid: (name, use) for wwid, name in names.items() if (use := await check.reason(wwid, name))}


def overload_or(error: PathmeshError) -> PathmeshError:
    """Return the agent's own overload if it has caused the error, or else the error."""
    return error.__cause__ if isinstance(error.__cause__, AgentOverloaded) else error


def _until_probe(proceed: Callable[[], tuple[Probe[Any, Any], Any]]) -> tuple[Probe[Any, Any] | None, Any]:
    """Return the next probe and its subject, or None and the result. StopIteration cannot leave a thread."""
    try:
        return proceed()
    except StopIteration as end:
        return None, end.value


def bound_names(paths: HostPaths, live: DaemonSnapshot) -> dict[str, str]:
    """Return the names that multipathd has generated, by WWID. Raises UnavailableError."""
    try:
        return paths.bound_names(live.config)
    except OSError as error:
        message = f"cannot determine which maps would be renamed: {error.filename}: {error.strerror}"
        raise UnavailableError(message, code=FOREIGN_MAP_AFFECTED, hint="Make the file readable") from error


def other_devices(paths: HostPaths, names: Mapping[str, str]) -> dict[str, Finding]:
    """Return an error for each of these names (by WWID) whose entry in /dev/mapper exists and is not the LUN's map."""
    errors = {}
    for wwid, name in names.items():
        node = paths.mapper / name
        uuid = dm_uuid(paths.sysfs, node.resolve().name) if node.is_symlink() or node.exists() else None
        if uuid in (None, f"mpath-{wwid}"):
            continue
        if node.is_file() and not node.is_symlink():
            errors[wwid] = _ordinary_file_error(wwid, name, node)
        else:
            errors[wwid] = conflict_error(wwid, name, f"{node} ({uuid})" if uuid else str(node))
    return errors


def _ordinary_file_error(wwid: str, name: str, file: Path) -> Finding:
    message = "alias {alias!r} of {wwid} cannot be used on this host, because {file} is an ordinary file"
    hint = "A program has probably written there while the map was missing. Stop it. Move the file away, and check whether it contains data"
    return finding(ALIAS_CONFLICT, message, hint, alias=name, wwid=wwid, file=str(file))


def check_boot_names(root: Path, renamed: Mapping[str, str]) -> dict[str, Finding]:
    """Return an error for each map that would lose a name which the boot may need. `renamed` maps WWIDs to current names."""
    errors = {}
    entries, unread = read_entries(root)
    for wwid, name in sorted(renamed.items()):
        loss = f"the map {name!r} of {wwid} would lose"
        if entry := entry_with_name(entries, name):
            message = f"{loss} the name that {Path(entry.file).name} uses for {entry.target}, so this host would fail to boot"
            step = f"First change {in_sentence(entry.file)} to name the device by UUID= (see `lsblk -o NAME,UUID`)"
        elif unread:
            message = f"{loss} its name, and the boot may need that name: {describe_unread(unread)[0]}"
            step = "Make the file readable"
        else:
            continue
        errors[wwid] = Finding(FOREIGN_MAP_AFFECTED, message, f"{step}, or disable multipath.accept_renames", ids=(wwid,))
    return errors

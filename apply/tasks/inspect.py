"""The inspection of one LUN on this host: its devices, its users, and whether the array still exports it. It changes nothing.

Only the question to the path devices, the probe of the contents and LVM send commands to the array. All have timeouts, and the LUN
is read only while a path works.
"""

import asyncio
import contextlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from apply.cells.tasks import LISTED_IN, MAX_TEXTS, Activation, DiskUsers, LunInspection
from apply.config import recheck_wwid
from apply.files.allow_list import active_lines
from apply.files.allow_list_file import read_allow_list
from apply.files.friendly_names import parse_bindings
from apply.files.host_paths import HostPaths
from apply.files.ownership_file import OwnershipFile
from apply.host.kernel.disks import whole_disk
from apply.host.kernel.files import KernelFiles, read_or_empty
from apply.host.run_command import ProgramRunner
from apply.host.scsi.devices import ScsiDevice, ScsiDevices
from apply.multipathd.client import NotInstalled
from apply.multipathd.control import DaemonControl
from apply.multipathd.topology import DaemonSnapshot, Map, sanitize
from apply.reconcile.maps.disabled_queueing import array_setting
from apply.tasks.inspection.boot_files import (
    LunNames,
    Reference,
    has_absent_file_system,
    links_for,
    read_references,
    references_to,
    system_mounts,
)
from apply.tasks.inspection.contents import PHYSICAL_VOLUME, Content, probe_contents
from apply.tasks.inspection.hypervisors import HypervisorFacts
from apply.tasks.inspection.namespaces import NamespaceDevices, read_namespace_devices
from apply.tasks.inspection.paths import ANSWERING, NON_SCSI_PREFIXES, STALE, USABLE_CHECKER_STATES, PathVerdict, is_listed_as_path, verdict
from apply.tasks.inspection.stack import LunStack, StackUsers, find_users, read_stack
from apply.tasks.inspection.volumes import LunVolumes, has_lvm_label, read_volumes, volumes_without_lvm
from apply.volumes.activation.prediction import ActivationPredictor
from apply.volumes.devices_file import devices_file_lacks
from apply.volumes.in_use import OPEN_COUNT_PROBE_SECONDS
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import describe_unread
from apply.volumes.names.model import Rename
from apply.volumes.names.obstacles import HostRenameCheck
from apply.volumes.names.program_files import written_links
from apply.volumes.usage import OPEN_COUNTS_COMMAND, parse_open_counts
from store.codes.host import PROGRAM_FAILED
from store.errors import PathmeshError, UnavailableError, abbreviate_list
from store.threads import run_in_thread

READ_SECONDS = 40.0
"""The time for the probe and all LVM queries of one inspection."""
OPEN_COUNT_SAMPLES = 4
OPEN_COUNT_PAUSE_SECONDS = 0.25
"""A map that is open for no known reason is counted again after this pause, because udev opens a device briefly after each event."""
_SPANNING_FILE_SYSTEMS = frozenset({"btrfs", "bcachefs"})


class LunInspector:
    """The inspector of the host whose /sys, /proc, /dev and /etc are below `root`.

    `programs` is None without storage tools. Unless the host `is_real`, its disks have no data and `root` need not exist.
    `daemon` must not be the reconciler's own instance.
    """

    def __init__(
        self,
        *,
        root: Path,
        paths: HostPaths,
        daemon: DaemonControl,
        devices: ScsiDevices,
        programs: ProgramRunner | None,
        is_real: bool,
        predictor: ActivationPredictor | None = None,
    ) -> None:
        self._predictor = predictor or ActivationPredictor(root, programs, None)
        self._is_real = is_real
        self._root = root
        self._paths = paths
        self._daemon = daemon
        self._devices = devices
        self._programs = programs

    async def inspect(self, wwid: str, hypervisors: HypervisorFacts) -> LunInspection:
        """Return the facts about a LUN within a bounded time. A failure is not raised, but makes the result incomplete."""
        try:
            return await self._inspect(wwid, hypervisors)
        except PathmeshError as error:
            unknown = _texts([error.message])
        except OSError as error:
            unknown = _texts([f"{error.filename}: {error.strerror}"])
        # An admin can excuse an unknown answer, so a guest that is known despite the failure must still be reported.
        entries = await run_in_thread(self._configured_guests, wwid, hypervisors)
        guests = _texts(f"{LISTED_IN}{entry.text}" for entry in entries)
        users = DiskUsers(unknown=unknown, guests=guests, guest_nodes=_guest_nodes(entries, hypervisors))
        return LunInspection(unknown=unknown, disk_users=users if guests else None, activation=Activation(unknown=unknown[0]))

    def _configured_guests(self, wwid: str, hypervisors: HypervisorFacts) -> Sequence[Reference]:
        """Return the entries of the guests that have the LUN as their disk, as far as known without multipathd. This call blocks."""
        try:
            names = LunNames(wwid, self._read_multipath_files(wwid, None)[0], set(), set())
            stack = replace(read_stack(wwid, read_namespace_devices(wwid, self._root).names, self._root), above=())
            return references_to([entry for entry in hypervisors.references if entry.guest], names, stack)
        except (PathmeshError, OSError):
            return ()

    async def _inspect(self, wwid: str, hypervisors: HypervisorFacts) -> LunInspection:
        disks = [device for device in await self._devices.disks() if is_listed_as_path(wwid, device)]
        verdicts = await self._ask_paths(wwid, disks)
        live = await read_if_installed(self._daemon)
        mpath = live.maps.get(wwid) if live is not None else None
        devices = sorted(name for name, result in verdicts.items() if result is not PathVerdict.OTHER_DISK)
        usable, unknown = _usable_paths(mpath, verdicts), list[str]()
        if others := [path.dev for _, path in (mpath.paths() if mpath else ()) if path.dev.startswith(NON_SCSI_PREFIXES)]:
            unknown.append(f"only SCSI devices can be deleted, but the map has the path {others[0]}")
        blocked = [disk.name for disk in disks if disk.is_blocked]
        if blocked:
            unknown.append(f"the kernel has blocked {abbreviate_list(blocked, 4)}, until the port or session returns or is given up")
        # A probe such as `vgs` never ends on a map that queues for a LUN that is gone.
        probes_hang = mpath is not None and mpath.queues and not usable
        nvme = await run_in_thread(read_namespace_devices, wwid, self._root, others)
        stack, users = await self._find_users(wwid, [*devices, *others, *nvme.names], with_probes=probes_hang)
        unknown += users.unknown
        file_references, unread_files = await run_in_thread(self._read_references)
        references = [*file_references, *hypervisors.references]
        inside_volumes = await run_in_thread(has_absent_file_system, references, self._root)
        contents, volumes = await self._read_lun(stack, mpath, verdicts, nvme, inside_volumes=inside_volumes)
        map_names, foreign_entry = await run_in_thread(self._read_multipath_files, wwid, live)
        listed = await run_in_thread(references_to, references, _lun_names(wwid, map_names, contents, volumes), stack)
        # A guest whose disk is a logical volume does not have the LUN as its disk.
        own_names, own_stack = _lun_names(wwid, map_names, contents, LunVolumes()), replace(stack, above=())
        guest_entries = await run_in_thread(references_to, [entry for entry in listed if entry.guest], own_names, own_stack)
        unread = [reason for reason in (volumes.unknown, hypervisors.unknown, *describe_unread(unread_files)) if reason]
        tied: list[str] = []
        if stack.map is not None and not (users.named or listed or unknown or unread_files):
            tied, unread_ties = await self._tied_users(wwid, stack.map.name)
            unread += unread_ties
        described = _describe_contents(contents, volumes)
        targets = {name for disk in disks if disk.name in usable for name in disk.target_port.lower().split(",")}
        has_map = stack.map is not None
        activation = await self._predictor.predict(wwid, volumes.devices, volumes.inactive, unknown=volumes.unknown, has_map=has_map)
        return LunInspection(
            complete=not unknown,
            unknown=_texts([*unknown, *unread]),
            map_name=sanitize(mpath.name if mpath else stack.map.name if stack.map else ""),
            devices=_texts(devices),
            users=_texts([*users.named, *tied]),
            boot=_texts([*system_mounts(stack), *(f"it is listed in {entry.text}" for entry in listed if entry.boot)]),
            listed_in=_texts(entry.text for entry in listed if not entry.boot),
            lvm_known=not unread,
            volume_group=sanitize(", ".join(volumes.groups)),
            other_disks=_texts(volumes.other_disks),
            inactive_volumes=(*volumes.inactive, *described),
            usable_paths=_texts(sorted({*usable, *blocked, *nvme.readable})),
            unmapped=PathVerdict.UNMAPPED in verdicts.values() and {*verdicts.values()} <= STALE,
            foreign_allow_list_entry=foreign_entry,
            contents=described,
            silent_paths=_texts(name for name in devices if verdicts[name] is PathVerdict.SILENT),
            rechecks_wwid=bool(live and mpath and array_setting(live.config, mpath.device, recheck_wwid.KEYWORD) == "yes"),
            rescanned_by=_texts(storage for target, storage in hypervisors.scanned_targets.items() if target in targets),
            disk_users=self._disk_users(stack, users, guest_entries, listed, hypervisors),
            map_restored_by=_texts(storage for target, storage in hypervisors.managed_targets.items() if live and target in targets),
            lacks_lvm_entry=await run_in_thread(devices_file_lacks, wwid, self._root, bool(nvme.names)),
            activation=activation,
        )

    def _read_references(self) -> tuple[list[Reference], list[str]]:
        """Return the entries of the boot's files and of other programs' settings, and the unreadable files. This call blocks."""
        references, unread = read_references(self._root)
        files = KernelFiles(self._root)
        references += [Reference(path, f"{file} ({path})") for path, file, _ in written_links(files)]
        return references, [*unread, *sorted(files.unread)]

    async def _tied_users(self, wwid: str, name: str) -> tuple[list[str], list[str]]:
        """Return the users that systemd would stop with the map although they do not have it open, and why they are unknown."""
        tie = (await HostRenameCheck(self._root, self._programs).verdicts([Rename(wwid, name, "", is_quick=True)]))[wwid]
        reasons = [tie.obstacle] if tie.may_stop_user else []
        return ([], reasons) if tie.is_unknown else (reasons, [])

    def _disk_users(
        self,
        stack: LunStack,
        users: StackUsers,
        guest_entries: Sequence[Reference],
        listed: Sequence[Reference],
        hypervisors: HypervisorFacts,
    ) -> DiskUsers:
        unknown = [*users.unknown, *([hypervisors.unknown] if hypervisors.unknown else [])]
        if stack.maps and self._is_real and self._programs is None:
            unknown.append("the map's open count cannot be read, because multipath.storage_tools is off")
        guests = _texts([*(f"{LISTED_IN}{entry.text}" for entry in guest_entries), *users.guests])
        nodes = _guest_nodes(listed, hypervisors)
        return DiskUsers(known=not unknown, unknown=_texts(unknown), guests=guests, others=_texts(users.direct), guest_nodes=nodes)

    async def _ask_paths(self, wwid: str, devices: Sequence[ScsiDevice]) -> dict[str, PathVerdict]:
        """Return where each device that the kernel takes for a path of the LUN leads now, by name."""
        answers = await self._devices.identify(devices) if devices else ()
        return {device.name: verdict(wwid, device, answer) for device, answer in zip(devices, answers, strict=True)}

    async def _find_users(self, wwid: str, devices: Sequence[str], *, with_probes: bool) -> tuple[LunStack, StackUsers]:
        """Return the LUN's stack and its users. A map that is open in every sample has a user, even if none can be named."""
        unexplained: frozenset[str] | None = None
        for _ in range(OPEN_COUNT_SAMPLES):
            if unexplained:
                await asyncio.sleep(OPEN_COUNT_PAUSE_SECONDS)
            own_pids = await self._programs.wait_for_readers(1.0) if self._programs is not None else frozenset()
            stack = await run_in_thread(read_stack, wwid, devices, self._root)
            counts = await self._open_counts() if stack.maps else {}
            users = await run_in_thread(partial(find_users, stack, counts, own_pids, with_probes=with_probes))
            unexplained = users.unexplained if unexplained is None else unexplained & users.unexplained
            if not unexplained:
                break
        hidden = [f"{name} is open by a user that cannot be named, such as the kernel or a container" for name in sorted(unexplained or ())]
        return stack, users._replace(named=[*users.named, *hidden], direct=[*users.direct, *hidden])

    async def _open_counts(self) -> Mapping[str, int]:
        """Return the open counts of all device-mapper devices, by device number. Raises UnavailableError."""
        if self._programs is None:
            text = await run_in_thread(read_or_empty, self._root / "run" / "open-counts")
        else:
            output = await self._programs.run(*OPEN_COUNTS_COMMAND, seconds=OPEN_COUNT_PROBE_SECONDS)
            if output.status:
                raise UnavailableError(f"dmsetup does not report whether the map is open: {output.error_summary}", code=PROGRAM_FAILED)
            text = output.stdout
        return parse_open_counts(text)

    async def _read_lun(
        self, stack: LunStack, mpath: Map | None, verdicts: Mapping[str, PathVerdict], nvme: NamespaceDevices, *, inside_volumes: bool
    ) -> tuple[Sequence[Content], LunVolumes]:
        """Return the LUN's contents and the facts of LVM. If the LUN cannot be read, the latter have the reason."""
        answering = sorted(name for name, result in verdicts.items() if result in ANSWERING)
        if not answering and not nvme.names and _is_gone(stack, verdicts):
            return (), volumes_without_lvm(stack)
        if stack.map is not None and self._programs is not None:
            answering = [name for name in answering if mpath is not None and _serves_io(mpath, name)]
        answering += nvme.readable
        if not answering:
            return (), volumes_without_lvm(stack, unknown="no path serves I/O, so its contents cannot be read")
        if self._programs is None:
            may_have_data = self._is_real or await run_in_thread(has_lvm_label, stack)
            unknown = "its contents cannot be read, because multipath.storage_tools is off" if may_have_data else ""
            return (), volumes_without_lvm(stack, unknown=unknown)
        try:
            async with asyncio.timeout(READ_SECONDS):
                path, contents = await _probe_any(self._programs, answering)
                devices = _physical_volumes(stack, path, contents)
                if not devices or not await self._programs.has("lvm"):
                    return contents, volumes_without_lvm(stack)
                return contents, await read_volumes(self._programs, stack, devices, probe_contents=inside_volumes)
        except TimeoutError:
            return (), volumes_without_lvm(stack, unknown=f"its contents could not be read within {READ_SECONDS:g} s")
        except UnavailableError as error:
            return (), volumes_without_lvm(stack, unknown=f"its contents cannot be read: {error.message}")

    def _read_multipath_files(self, wwid: str, live: DaemonSnapshot | None) -> tuple[set[str], bool]:
        """Return the names that the LUN's map has or would get, and whether the allow-list has a line that Pathmesh did not write."""
        ownership = OwnershipFile(self._paths.ownership_file, self._paths.machine_id).read()
        owned = ownership.lines if ownership is not None else {}
        in_daemon = (live.names.get(wwid, ""), live.luns.get(wwid, {}).get("alias", "")) if live is not None else ()
        names = {*in_daemon, owned.get(wwid, ""), parse_bindings(self._paths.read_bindings()).get(wwid, "")} - {""}
        lines = sum(listed == wwid for _, listed in active_lines(read_allow_list(self._paths.wwids).content))
        return names, lines > (wwid in owned)


async def read_if_installed(daemon: DaemonControl) -> DaemonSnapshot | None:
    """Return multipathd's state, or None on a node without multipath-tools, which must not hold up a task. Raises MultipathdError."""
    try:
        return await daemon.read()
    except NotInstalled:
        return None


async def _probe_any(programs: ProgramRunner, paths: Sequence[str]) -> tuple[str, Sequence[Content]]:
    """Return the first path that can be read, and the contents. A standby path answers an inquiry, but refuses to read."""
    for path in paths[:-1]:
        with contextlib.suppress(UnavailableError):
            return path, await probe_contents(programs, f"/dev/{path}")
    return paths[-1], await probe_contents(programs, f"/dev/{paths[-1]}")


def _physical_volumes(stack: LunStack, path: str, contents: Sequence[Content]) -> list[BlockDevice]:
    """Return the devices that LVM must read. The partitions of a LUN with a map exist only as partition maps."""
    places = {content.partition for content in contents if content.signature.type == PHYSICAL_VOLUME}
    if not places:
        return []
    partition_maps = [device for device in stack.maps if device.partition]
    if partition_maps and 0 not in places:
        return partition_maps
    return [device for device in stack.paths if whole_disk(device.kernel) == path]


def _lun_names(wwid: str, map_names: set[str], contents: Sequence[Content], volumes: LunVolumes) -> LunNames:
    """Return the LUN's names, including those of a file system that another node has created, and that udev has therefore not seen."""
    links, spanning = set(volumes.links), set()
    for signature, _ in contents:
        links.update(links_for({"ID_FS_UUID": signature.uuid or "", "ID_FS_LABEL": signature.label or ""}))
        if signature.type in _SPANNING_FILE_SYSTEMS and signature.uuid:
            spanning.add(signature.uuid)
    return LunNames(wwid, map_names, links, spanning)


def _describe_contents(contents: Sequence[Content], volumes: LunVolumes) -> dict[str, str]:
    """Return the descriptions by ID. A physical volume is left out if its logical volumes are listed."""
    described = {}
    for content in contents:
        text = content.description
        if content.signature.type == PHYSICAL_VOLUME:
            if volumes.inactive:
                continue
            text += f" of volume group {', '.join(volumes.groups)}" if volumes.groups else ""
        described[content.id] = sanitize(text)
    return described


def _usable_paths(mpath: Map | None, verdicts: Mapping[str, PathVerdict]) -> list[str]:
    """Return the paths that answer as this LUN, and those that multipathd finds usable unless their own answer says otherwise."""
    checked = {path.dev for _, path in (mpath.paths() if mpath else ()) if path.chk_st in USABLE_CHECKER_STATES}
    refuted = {name for name, result in verdicts.items() if result in STALE}
    return sorted((checked - refuted) | {name for name, result in verdicts.items() if result in ANSWERING})


def _serves_io(mpath: Map, name: str) -> bool:
    if mpath.dm_st == "suspend":
        return False
    return any(path.dev == name and path.chk_st == "ready" and path.dm_st == "active" for _, path in mpath.paths())


def _is_gone(stack: LunStack, verdicts: Mapping[str, PathVerdict]) -> bool:
    """Return whether a LUN without an answering path is known to be absent from this host, so that it has no volumes here."""
    return PathVerdict.SILENT not in verdicts.values() and (bool(verdicts) or stack.map is None)


def _guest_nodes(entries: Sequence[Reference], hypervisors: HypervisorFacts) -> dict[str, str]:
    texts = dict.fromkeys(entry.text for entry in entries if entry.text in hypervisors.guest_nodes)
    return {sanitize(text): sanitize(hypervisors.guest_nodes[text]) for text in list(texts)[:MAX_TEXTS]}


def _texts(texts: Iterable[str]) -> tuple[str, ...]:
    """Return the texts without repetitions, bounded and safe to display."""
    return tuple(dict.fromkeys(map(sanitize, texts)))[:MAX_TEXTS]

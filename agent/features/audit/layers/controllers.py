"""The layers of the NVMe controllers in a fabric. `nvme connect` stores nothing, so something must repeat it at each boot.

The first of these that applies is the evidence:

| who connects | evidence |
|--|--|
| the firmware | Its table has the subsystem and the address. |
| udev, for Fibre Channel | The rule and its units are installed. |
| a unit with an entry | The controller appeared during the last boot, and the files have not changed since. |
| the same | The entry has the controller's addresses and port, or those of a discovery controller that is connected there. |
| Proxmox VE | A storage has the subsystem and the portal, and nothing needs it earlier. |
| a platform such as Kubernetes | The host itself mounts none of its namespaces. |

The entries in Pathmesh's own list belong to pathmesh-nvme.service. The agent is no evidence, because nothing at boot waits for it.

A discovery controller lists other addresses than its own, so a controller fails only if no entry can lead to it.

An entry is evidence only if its unit waits for `network-online.target`, and an admin's unit with a plain `nvme connect` counts as one. It
is not enough with an unknown option or value, with TLS, or if the same files left no controller at the last boot. The last boot is no
evidence for a controller that has reconnected since.

nvme-cli 3 is recognized by its units and files, and the steps then name `nvme-fabrics.conf` and `nvme-discoverd.service`. The entries of
that file need the evidence of a boot. The older files are ignored once it exists, and are not checked before that.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from agent.features.audit.layers.host_nqn import cure_for_own_host, host_nqn_layers
from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT
from agent.features.audit.layers.model import Layer, fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.starters import program_starters
from apply.cells.audit.boot import PROXMOX
from apply.cells.audit.layers import RETURNS, Kind, Verdict
from apply.cells.connections import NVME_CONFIG
from apply.host.kernel.attachment import controllers_of_namespace
from apply.host.kernel.disks import number as device_number
from apply.host.kernel.nvme_connections import FabricController, discovery_controllers, is_in_boot_table
from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.host.nvme_config import stored_controllers, stored_hosts
from apply.host.udev_database import character_seen_at
from apply.multipathd.topology import sanitize
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import read_entries
from apply.volumes.boot.nvme_connectors import (
    AUTOCONNECT,
    DAEMONS,
    DISCOVERD,
    DISCOVERY_CONF,
    DISCOVERY_PORT,
    NVME_DIRECTORY,
    Connector,
    Entry,
    NvmeCli,
    installed_nvme_cli,
    portal_text,
    read_connectors,
)
from apply.volumes.boot.nvme_unit import INSTALL_NVME_UNIT, NVME_UNIT, nvme_unit_state
from apply.volumes.boot.session_stacks import NamedDevices, is_mounted_by_host
from apply.volumes.boot.tools import host_path
from store.codes.audit.boot import SERVICE_NOT_ENABLED
from store.errors import abbreviate_list
from store.shell import in_sentence, shell_command

_NETWORK_ONLINE = "network-online.target"
_FC_UNITS = ("nvmefc-boot-connections.service", "nvmf-connect@.service")
_FILES_OF_UNITS = {"stacd.service": ["/etc/stas"], NVME_UNIT: [NVME_BOOT_FILE]}
_BY_LAST_BOOT = "it was connected during the last boot, and the files have not changed since"
_REBOOT_ONCE = "Reboot once while the host is empty"


class Owners(NamedTuple):
    """The software that connects on demand: the enabled storages of Proxmox VE with the guests' disks, and a platform."""

    storages: Sequence[ProxmoxStorage] = ()
    guest_disks: Sequence[Reference] = ()
    platform: str = ""


class _Origin(NamedTuple):
    """The verdict on a controller, and the unit and the entry that it is based on, if any."""

    verdict: Verdict
    unit: str = ""
    entry: Entry | None = None
    sets_names: bool = False
    """Whether the next boot is known to use the names that the controller has now, whatever the files contain."""
    owner: str = ""


class Controllers:
    """The controllers of one host. `network` has the layers below each, by its name. All methods block."""

    def __init__(
        self,
        boot: NextBoot,
        backings: Backings,
        controllers: Sequence[FabricController],
        network: Mapping[int | str, Sequence[Layer]],
        owners: Owners,
    ) -> None:
        self._boot = boot
        self._backings = backings
        self._controllers = controllers
        self._network = network
        self._owners = owners
        self.layers = {controller.name: self._layer(controller) for controller in controllers}

    def of_subsystem(self, nqn: str) -> list[Layer]:
        """Return the layers of a subsystem's controllers."""
        return [self.layers[controller.name] for controller in self._controllers if controller.nqn == nqn]

    def of_disk(self, disk: str) -> list[Layer]:
        """Return the layers of the controllers below a disk."""
        own = controllers_of_namespace(self._backings.inventory.subsystems, disk)
        return [layer for name, layer in self.layers.items() if name in own]

    def _layer(self, controller: FabricController) -> Layer:
        name, network = sanitize(f"{controller.nqn} at {controller.address.traddr}"), self._network.get(controller.name, ())
        if is_in_boot_table(self._boot.root / "sys", controller):
            return Layer(Kind.CONTROLLER, name, returns("the firmware connects it"))
        try:
            origin = self._origin(controller)
        except OSError as error:
            return Layer(Kind.CONTROLLER, name, unreadable(sanitize(f"{error.filename} cannot be read: {error.strerror}")), network)
        below = [*self._starters(controller, origin.unit), *program_starters(self._boot, origin.owner), *network]
        if not origin.sets_names:
            below += host_nqn_layers(self._boot.root, controller, origin.entry, self._cli, self._own_host_cure(controller))
        # Only a unit that runs `nvme` itself has connected when it has started. Proxmox VE also connects for a guest's start.
        is_awaitable = self._boot.units.starts(origin.unit) and controller.needs_network
        is_on_demand = bool(self._storages(controller)) and not self._early_users(controller)
        unit = origin.unit if is_awaitable and not is_on_demand else ""
        return Layer(Kind.CONTROLLER, name, origin.verdict, below, unit=unit, ends_early=unit in DAEMONS)

    def _origin(self, controller: FabricController) -> _Origin:
        own = self._by_units(controller) if controller.needs_network else self._by_udev(controller)
        if own.verdict.result == RETURNS and self._boot.units.starts(own.unit):
            return own
        return self._by_proxmox(controller, own) or self._by_platform(controller) or own

    # -- nvme-cli -----------------------------------------------------------------------------------------------------

    def _by_udev(self, controller: FabricController) -> _Origin:
        has_only_daemon = self._cli.unit == DISCOVERD and not self._boot.units.exists(_FC_UNITS[0])
        unit = next(filter(self._boot.units.starts, DAEMONS), DISCOVERD if has_only_daemon else _FC_UNITS[0])
        if self._came_up(controller, unit):
            return _Origin(returns(_BY_LAST_BOOT), unit, sets_names=True)
        if unit in DAEMONS:
            return _Origin(not_checked("unknown-daemon", f"it is unknown whether {unit} connects it", _REBOOT_ONCE), unit)
        if self._boot.units.is_masked(_FC_UNITS[1]):
            return _Origin(
                fails("masked", f"{_FC_UNITS[1]} is masked", f"Run `{shell_command('systemctl', 'unmask', _FC_UNITS[1])}`"), unit
            )
        return _Origin(self._key_obstacle(controller, None) or returns("udev connects it when the adapter has logged in"), unit)

    def _by_units(self, controller: FabricController) -> _Origin:
        entries = [(item.unit, entry) for item in self._connectors for entry in item.entries]
        candidates = [(unit, entry) for unit, entry in entries if entry.may_lead_to(controller.nqn, controller.address)]
        if not candidates:
            return self._without_entry(controller)
        candidates.sort(key=lambda candidate: (not self._boot.units.starts(candidate[0]), not self._leads_to(candidate[1], controller)))
        unit, entry = candidates[0]
        if unit == NVME_UNIT and (verdict := self._own_unit_obstacle()):
            return _Origin(verdict, entry=entry)
        if self._boot.units.starts(unit) and self._came_up(controller, unit):
            return _Origin(returns(_BY_LAST_BOOT), unit, entry, sets_names=True)
        verdict = self._key_obstacle(controller, entry) or self._entry_doubt(controller, unit, entry)
        return _Origin(verdict or returns(f"{unit} connects to its address, which {entry.place} has"), unit, entry)

    def _own_unit_obstacle(self) -> Verdict | None:
        """Return the verdict if Pathmesh's unit stays stopped. The agent's connects come too late, even those during the boot."""
        state = nvme_unit_state(self._boot.units)
        if not state:
            return None
        cure = f"Run `{INSTALL_NVME_UNIT}`"
        if self._boot.units.is_masked(NVME_UNIT):
            cure = f"Run `{shell_command('systemctl', 'unmask', NVME_UNIT)}` and `{INSTALL_NVME_UNIT}`"
        return fails("no-unit", f"nothing connects it at boot, because {NVME_UNIT} is {state}", cure)

    def _without_entry(self, controller: FabricController) -> _Origin:
        if self._came_up(controller, ""):
            reason = "nvme-cli has no entry for it, but something else connected it during the last boot"
            return _Origin(
                not_checked("unknown-connector", reason, "Check that this script or the initramfs still does that"), sets_names=True
            )
        problem = "nothing connects it at boot, because nvme-cli has no entry for it"
        for entry in (entry for connector in self._connectors for entry in connector.entries):
            if entry.discovery_nqn == controller.nqn:
                problem = f"nothing connects it at boot, because `--nqn` in {sanitize(entry.place)} must name a discovery controller"
        return _Origin(fails("no-entry", problem, self._add_entry(controller)))

    def _entry_doubt(self, controller: FabricController, unit: str, entry: Entry) -> Verdict | None:
        """Return the verdict unless an entry is evidence enough without a boot."""
        if self._cli.is_version_3 and entry.place in (DISCOVERY_CONF, NVME_CONFIG):
            reason = f"this version of nvme-cli has replaced {entry.place} with {self._cli.config}"
            return not_checked("unconverted-entry", reason, "Run `nvme config convert`, and then reboot once while the host is empty")
        if not self._leads_to(entry, controller):
            reason = f"it is unknown whether the entries of {sanitize(entry.place)} lead to it, and no boot has shown that"
            return not_checked("unproven-entry", reason, f"{_REBOOT_ONCE}, or check that `nvme discover` lists its address")
        if controller.has_tls:
            return not_checked("tls-key", "it is unknown whether the boot loads its TLS key", _REBOOT_ONCE)
        was_tried = self._boot.last.seconds and self._boot.units.starts(unit) and not self._boot.last.changed(self._files(unit))
        starts, seen = self._boot.starts, character_seen_at(controller.number, self._boot.root, self._boot.last.started)
        if was_tried and not starts.brought_up(unit, [seen]):
            if not self._boot_has_connected:
                reason = f"{unit} had the same entries at the last boot, but no controller is left from that boot"
                settle = f"Look for a failure with `{shell_command('journalctl', '--boot', '--unit', unit)}`. Then {REBOOT_OR_ACCEPT}"
                return not_checked("failed-at-last-boot", reason, settle)
            if starts.has_failed(unit):
                return starts.failure(unit, "the controller did not come up during it")
        if not self._waits_for_network(unit):
            settle = f"Add Wants={_NETWORK_ONLINE} and After={_NETWORK_ONLINE} with `{shell_command('systemctl', 'edit', '--', unit)}`"
            return not_checked("before-network", f"{unit} tries only once, and may run before the network is up", settle)
        return None

    def _leads_to(self, entry: Entry, controller: FabricController) -> bool:
        """Return whether an entry has the controller's ends, and a port that is known to accept connections."""
        if entry.address is None or entry.interface != controller.interface:
            return False
        own, listed = controller.address, entry.address
        has_source = listed.host_traddr in (own.host_traddr, controller.source)
        if not has_source or portal_text(listed.traddr, "1") != portal_text(own.traddr, "1"):
            return False
        if not entry.nqn and (portal_text(listed.traddr, listed.trsvcid), entry.discovery_nqn) in self._discovery_portals:
            return True
        return listed.trsvcid == own.trsvcid and not entry.discovery_nqn

    def _key_obstacle(self, controller: FabricController, entry: Entry | None) -> Verdict | None:
        if not controller.has_key or (entry is not None and (entry.has_key or entry.address is None)):
            return None
        if any(host.has_key and host.nqn == controller.host_nqn for host in stored_hosts(self._boot.root)):
            return None
        for stored in () if self._cli.is_version_3 else stored_controllers(self._boot.root):
            if stored.has_key and (stored.nqn, stored.address.traddr) == (controller.nqn, controller.address.traddr):
                return None
        cure = (
            f"Add the key {self._cli.key_place}, and let only root read that file. "
            "Until the reboot, the controller's directory in /sys/class/nvme has the key"
        )
        if own_host := self._own_host_cure(controller):
            cure = f"{own_host}. {cure}"
        return fails("key-missing", f"it authenticates with a key that {self._cli.config} lacks", cure)

    def _waits_for_network(self, unit: str) -> bool:
        """Return whether a unit starts after the network. Its order has no effect unless something also wants the target."""
        units = self._boot.units
        if unit == AUTOCONNECT and not units.exists(_NETWORK_ONLINE):
            return True
        is_ordered = unit == AUTOCONNECT or any(_NETWORK_ONLINE in value.split() for value in units.values(unit, "Unit.After"))
        mounts = (name for name in units.started if name.endswith(".mount"))
        return is_ordered and (units.starts(_NETWORK_ONLINE) or any("_netdev" in units.value(name, "Mount.Options") for name in mounts))

    def _own_host_cure(self, controller: FabricController) -> str:
        return cure_for_own_host(self._boot.root, controller, self._controllers, self._cli)

    def _add_entry(self, controller: FabricController) -> str:
        cure = self._own_host_cure(controller) or _discovery_cure(controller, self._cli)
        if not self._boot.units.starts(self._cli.unit):
            cure += f". Also run `{shell_command('systemctl', 'enable', self._cli.unit)}`"
        return cure

    def _starters(self, controller: FabricController, unit: str) -> Iterator[Layer]:
        if not unit:
            return
        yield self._boot.service(unit, code=SERVICE_NOT_ENABLED, may_fail_in_part=self._boot_has_connected)
        transport = controller.address.transport
        rules = ["70-nvmf-autoconnect"] if unit == _FC_UNITS[0] else []
        programs = [] if unit in DAEMONS else ["nvme"]
        modules = ["nvme_fabrics", f"nvme_{transport}"]
        yield from self._boot.software(f"nvme-cli for {transport}", programs=programs, rules=rules, modules=modules)

    @cached_property
    def _connectors(self) -> list[Connector]:
        return read_connectors(self._boot.root, self._boot.units, self._cli)

    @cached_property
    def _cli(self) -> NvmeCli:
        return installed_nvme_cli(self._boot.root, self._boot.units)

    @cached_property
    def _discovery_portals(self) -> set[tuple[str, str]]:
        """The portal of each connected discovery controller, with each `Entry.discovery_nqn` that leads to it."""
        connected = (item for item in discovery_controllers(self._boot.root / "sys") if item.works)
        return {(portal_text(item.address.traddr, item.address.trsvcid), nqn) for item in connected for nqn in ("", item.nqn)}

    # -- the last boot ------------------------------------------------------------------------------------------------

    def _came_up(self, controller: FabricController, unit: str) -> bool:
        return self._appeared_during_boot(controller) and not self._boot.last.changed(self._files(unit))

    def _appeared_during_boot(self, controller: FabricController) -> bool:
        """Return whether udev saw the controller during the boot. That evidence can be lost when the controller reconnects."""
        last = self._boot.last
        return last.includes(character_seen_at(controller.number, self._boot.root, last.started))

    @cached_property
    def _boot_has_connected(self) -> bool:
        """Whether a controller or a namespace is left from the last boot."""
        numbers = (device_number(self._boot.root / "sys", disk) for item in self._controllers for disk in self._disks[item.name])
        return any(map(self._appeared_during_boot, self._controllers)) or any(self._boot.came_up(number, ()) for number in numbers)

    def _files(self, unit: str) -> list[str]:
        """Return the admin's files that decide what a unit connects."""
        of_unit = [host_path(self._boot.root, file) for file in self._boot.units.files(unit)] if unit else []
        return [NVME_DIRECTORY, *_FILES_OF_UNITS.get(unit, ()), *(file for file in of_unit if file.startswith("/etc/"))]

    # -- other software -----------------------------------------------------------------------------------------------

    def _by_proxmox(self, controller: FabricController, own: _Origin) -> _Origin | None:
        """Return the origin if a storage has the subsystem. `own` is the result without it."""
        storages = self._storages(controller)
        if not storages:
            return None
        if users := self._early_users(controller):
            if own.unit or own.entry is not None:
                return own
            problem = f"only Proxmox VE connects it, which is too late for {abbreviate_list(users, 3)}"
            cure = f"A guest also starts if its `lvm` storage has the namespace as its `base`. {self._add_entry(controller)}"
            return _Origin(fails("late-for-users", problem, cure))
        portal = portal_text(controller.address.traddr, controller.address.trsvcid)
        if not any(portal in storage.portals for storage in storages):
            reason = "a storage of Proxmox VE has its subsystem, but not its address"
            return own if own.unit else _Origin(not_checked("portal-missing", reason, "Add the address to the storage's `portals`"))
        if controller.has_key or controller.has_tls:
            return _Origin(not_checked("unknown-key", "it is unknown whether Proxmox VE has its key", _REBOOT_ONCE))
        return _Origin(returns("a storage of Proxmox VE connects it"), owner=PROXMOX)

    def _storages(self, controller: FabricController) -> list[ProxmoxStorage]:
        storages = self._owners.storages if controller.address.transport == "tcp" else ()
        return [storage for storage in storages if storage.subsysnqn == controller.nqn]

    def _early_users(self, controller: FabricController) -> list[str]:
        """Return the mounts and guests that need a controller before the status daemon of Proxmox VE connects it."""
        nqn = controller.nqn.lower()
        guests = [(disk.device, disk.guest) for disk in self._owners.guest_disks if not disk.on_demand and disk.target != nqn]
        users = [*self._boot_entries, *guests]
        needed = NamedDevices(self._backings.inventory, (device for device, _ in users)).on(self._disks[controller.name])
        return sorted({sanitize(user) for device, user in users if device in needed})

    def _by_platform(self, controller: FabricController) -> _Origin | None:
        if not self._owners.platform:
            return None
        inventory = self._backings.inventory
        if is_mounted_by_host(inventory, self._disks[controller.name], NamedDevices(inventory, (name for name, _ in self._boot_entries))):
            return None
        return _Origin(
            returns(f"{self._owners.platform} connects it when it attaches a volume"), sets_names=True, owner=self._owners.platform
        )

    @cached_property
    def _boot_entries(self) -> list[tuple[str, str]]:
        return [(entry.device, entry.target) for entry in read_entries(self._boot.root)[0] if entry.starts_at_boot]

    @cached_property
    def _disks(self) -> Mapping[str, list[str]]:
        """The namespaces of each controller."""
        disks = defaultdict(list)
        for disk in self._backings.nvme_disks:
            for controller in controllers_of_namespace(self._backings.inventory.subsystems, disk):
                disks[controller].append(disk)
        return disks


def _discovery_cure(controller: FabricController, cli: NvmeCli) -> str:
    address = controller.address
    values = {"transport": address.transport, "traddr": address.traddr, "trsvcid": address.trsvcid}
    values |= {"host-traddr": address.host_traddr, "host-iface": controller.interface}
    options = [sanitize(f"--{name}={value}") for name, value in values.items() if value]
    step = f"Add these options as a line to {DISCOVERY_CONF}"
    if cli.is_version_3:
        line = ";".join(option.removeprefix("--") for option in options)
        step = f"Add a section [Discovery Controller] with the line 'controller = {in_sentence(line)}' to {cli.config}"
    cure = (
        f"Check that `{shell_command('nvme', 'discover', *options)}` lists the subsystem. Many arrays need the port {DISCOVERY_PORT} "
        f"for that. {step}. The boot then connects every subsystem in that list"
    )
    return f"{cure}. Also add the controller's key {cli.key_place}" if controller.has_key else cure

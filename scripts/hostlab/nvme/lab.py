"""A lab of QEMU guests that boot and reboot like real hosts, with an NVMe/TCP array that stays up."""

from functools import cached_property
from pathlib import Path

from scripts.hostlab.booting.host import BootingGuest, Host
from scripts.hostlab.errors import LabError
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import PairedNetwork
from scripts.hostlab.nvme.array import DISK_MIB, NvmeArray
from scripts.hostlab.qemu import QemuLab, QemuNode

_ARRAY_PREFIX = "array-"
_DISK = "namespaces.raw"
_MONITOR_PORTS = 7000
"""QEMU's monitor listens at this port plus the guest's number, on the loopback address of the lab's network namespace."""
_PROMPT = b"(qemu)"


class NvmeGuest(BootingGuest):
    """A host, or one of the array's guests. A reboot keeps QEMU's process, and with it the disk and the links."""

    @property
    def is_array(self) -> bool:
        return self.name.startswith(_ARRAY_PREFIX)

    def lab_arguments(self, *, multipathd: bool) -> list[str]:
        own = ["lab.udev=off"] if self.is_array else ["lab.host=on", "lab.nvme=on", "systemd.show_status=1"]
        return [*Guest.lab_arguments(self, multipathd=False), *own, "panic=0"]

    def restart(self, *, power_cut: bool = False) -> None:
        if not power_cut:
            self._shut_down_for_reboot()
            return
        with self.network.connect("127.0.0.1", _MONITOR_PORTS + self.number) as monitor, monitor.makefile("rb") as replies:
            monitor.sendall(b"system_reset\n\n")
            # The second prompt follows the command, and the empty line completes its line.
            for _ in range(2):
                next(line for line in replies if _PROMPT in line)


class NvmeHost(QemuNode, Host):
    """A node that systemd starts at every boot, and whose client runs outside."""


class NvmeLab(QemuLab):
    """Hosts whose boots have ended when `up` returns. They are connected to no subsystem."""

    guest_class = NvmeGuest
    network_class = PairedNetwork
    network: PairedNetwork

    @staticmethod
    def is_in(directory: Path) -> bool:
        """Return whether the lab in this directory is of this kind."""
        return (directory / _DISK).exists()

    def up(self, names: "list[str]", *, multipathd: bool = True, systemd: bool = False) -> None:
        super().up([*names, *(_ARRAY_PREFIX + name for name in names)])
        try:
            self.array.start()
            for host in self.hosts:
                host.guest.wait_booted()
        except BaseException:
            self.down()
            raise

    @cached_property
    def hosts(self) -> list[NvmeHost]:
        return [NvmeHost(guest) for guest in self.guests if not guest.name.startswith(_ARRAY_PREFIX)]

    def host(self, number: int) -> NvmeHost:
        """Return the node of the guest with this number. Raises LabError if there is none."""
        if not 1 <= number <= len(self.hosts):
            raise LabError(f"guest {number} is not a host", f"the hosts are 1 to {len(self.hosts)}")
        return self.hosts[number - 1]

    @property
    def array(self) -> NvmeArray:
        return NvmeArray({guest.name.removeprefix(_ARRAY_PREFIX): guest for guest in self.guests[len(self.hosts) :]})

    def _prepare(self) -> None:
        super()._prepare()
        with (self.directory / _DISK).open("ab") as disk:
            disk.truncate(DISK_MIB << 20)

    def _options(self, guest: Guest) -> list[str]:
        if guest.name.startswith(_ARRAY_PREFIX):
            return ["-drive", f"file={self.directory / _DISK},format=raw,if=virtio,cache=unsafe,file.locking=off"]
        return ["-monitor", f"tcp:127.0.0.1:{_MONITOR_PORTS + guest.number},server=on,wait=off"]

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        super()._boot(guest, multipathd=multipathd)
        for host in self.guests:
            if guest.name == _ARRAY_PREFIX + host.name:
                self.network.pair(host.number, guest.number)

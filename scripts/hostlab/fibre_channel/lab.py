"""A lab of QEMU guests whose last guest is a Fibre Channel array for the others."""

from functools import cached_property
from pathlib import Path

from scripts.cluster.nodes import wait_for
from scripts.hostlab.fibre_channel.san import ARRAY_PORTS, FcSan
from scripts.hostlab.machine import Guest
from scripts.hostlab.node import Node, each
from scripts.hostlab.qemu import QemuLab, QemuNode

ARRAY = "fc-array"
"""The name of the array's guest."""


class FcLab(QemuLab):
    """Hosts that see each LUN through four paths. With `systemd`, they run the agent from the shipped unit."""

    @staticmethod
    def is_in(directory: Path) -> bool:
        """Return whether the lab in this directory is of this kind."""
        return (directory / ARRAY).is_dir()

    def up(self, names: "list[str]", *, multipathd: bool = True, systemd: bool = False) -> None:
        """Boot the named hosts and the array. Call `connect` next."""
        super().up([*names, ARRAY], multipathd=multipathd, systemd=systemd)

    @cached_property
    def hosts(self) -> list[Node]:
        return [QemuNode(guest) for guest in self.guests[:-1]]

    @property
    def san(self) -> FcSan:
        return FcSan(self.guests[-1], self.guests[:-1])

    def connect(self, luns: int) -> None:
        """Create the SAN with this number of LUNs, and wait until udev has handled all paths on all hosts."""
        self.san.create(luns)
        paths = luns * len(ARRAY_PORTS)

        def wait_for_disks(host: Node) -> None:
            count = "ls /sys/block | grep -c ^sd"
            wait_for(f"{host.name} has {paths} paths", lambda: int(host.guest.run(count, check=False).out) == paths, 300, 2)
            # The kernel shows a new path as optimized until its first use or rescan, and multipathd would put all paths in one group.
            host.guest.run("echo 1 | tee /sys/block/sd*/device/rescan && udevadm settle --timeout=300", seconds=320)

        each(self.hosts, wait_for_disks)

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        if guest.name == ARRAY:
            guest.systemd = multipathd = False
        super()._boot(guest, multipathd=multipathd)

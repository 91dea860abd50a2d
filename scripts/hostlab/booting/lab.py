"""A lab of booting guests and their array."""

import os
import shutil
from pathlib import Path

from scripts.hostlab import image
from scripts.hostlab.booting import disk
from scripts.hostlab.booting.array import Array
from scripts.hostlab.booting.host import BootingGuest, Host, image_in
from scripts.hostlab.cache import run
from scripts.hostlab.lab import Lab, copy_guest_scripts
from scripts.hostlab.machine import Guest
from scripts.hostlab.node import each


class BootingLab(Lab):
    """Guests that boot like real hosts. When `up` returns, their boots have ended, and Pathmesh is installed but not configured."""

    guest_class = BootingGuest
    host_class = Host

    def __init__(self, directory: Path, namespace: str, release: str = "", share: Path | None = None) -> None:
        super().__init__(directory, namespace, release or image.usual(), share)
        self.array = Array(directory / "array.d", self.network)
        self._hosts: dict[int, Host] = {}

    @staticmethod
    def is_in(directory: Path) -> bool:
        """Return whether the lab in `directory` is a lab of booting guests."""
        return image_in(directory).directory.is_dir()

    @property
    def hosts(self) -> list[Host]:
        """The nodes of all guests."""
        return [self.host(guest.number) for guest in self.guests]

    def host(self, number: int) -> Host:
        """Return the node of the guest with this number. Raises LabError if there is none."""
        return self._hosts.setdefault(number, self.host_class(self.guest(number)))

    def up(self, names: "list[str]", *, multipathd: bool = True, systemd: bool = False) -> None:
        super().up(names)
        try:
            for host in self.hosts:
                host.guest.wait_booted()
        except BaseException:
            self.down()
            raise

    def down(self) -> None:
        for host in self._hosts.values():
            host.hang_up()
        self._hosts.clear()
        self.array.stop()
        super().down()

    def reinstall(self) -> None:
        """Upgrade the running guests to the package of the current source tree. As on a real host, a running agent is restarted."""
        package = disk.build_package(self._release, self.share)
        each([*self.hosts], lambda host: host.guest.run(["dpkg", "--force-confold", "--install", f"/lab/{package.name}"], seconds=300))

    def _why_not(self) -> str:
        return disk.why_not(self._release)

    def _image(self) -> image.Image:
        return disk.installed(self._release)

    def _prepare(self) -> None:
        if self._owns_share:
            copy_guest_scripts(self.share)
        # The lab keeps its own link to the disk. The next change of the code deletes the original, and a reboot still needs it.
        shutil.copytree(self._image().directory, image_in(self.directory).directory, copy_function=_link_or_copy)
        self.array.start()

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        self.host(guest.number).guest.power_on()


def _link_or_copy(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        run("cp", "--sparse=always", source, target)

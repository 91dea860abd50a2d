"""A lab of KVM hosts: booting guests that run libvirt's domains, and attach volumes with os-brick."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, cast

from scripts.cluster.nodes import wait_for
from scripts.hostlab import image
from scripts.hostlab.booting.array import PORTALS, Array, Target
from scripts.hostlab.booting.host import STEPS, BootingGuest, Host
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.errors import LabError
from scripts.hostlab.libvirt import disk
from scripts.hostlab.libvirt.domain import Domain, boot_sector
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import STORAGE_NETS, Net
from scripts.hostlab.node import each

SLOW_SECONDS = 400.0
"""The limit for a call of libvirt or os-brick. On a busy machine, the start of a domain takes more than a minute."""
ALERT_PROGRAM = "/usr/local/bin/alert"
INBOX = "/var/lib/pathmesh/alerts"
"""`guest/prepare-kvm-host` installs the alert program, which appends each alert to this file."""
_OS_BRICK_SOCKET = "/run/os-brick.sock"
_MARKER = "libvirt"


class KvmGuest(BootingGuest):
    memory_mib = 1536


class KvmHost(Host):
    """A node with libvirt and os-brick. Its agent delivers alerts to `INBOX`."""

    def __init__(self, guest: Guest) -> None:
        super().__init__(guest)
        self.alerts = {"program": ALERT_PROGRAM, "gather_seconds": 10}

    def steps(self, target: Target, lun: int, line: str) -> None:
        """Run a line of shell with the functions of `booting/steps.sh`, for one LUN."""
        variables = {"NAME": target.name, "TARGET": target.iqn, "WWID": target.wwid(lun), "PORTAL_A": PORTALS[0], "PORTAL_B": PORTALS[1]}
        self.guest.run(f"{STEPS}\n{line}", env=variables, seconds=SLOW_SECONDS)

    def virsh(self, *words: str) -> str:
        """Run virsh and return its output. Raises CommandFailed."""
        return self.guest.run(["virsh", "--quiet", *words], seconds=SLOW_SECONDS).out.strip()

    def define(self, domain: Domain) -> None:
        """Write the boot sector to the domain's disk, and define the domain. A missing image file is created."""
        if not domain.is_on_device:
            self.guest.run(["truncate", "--size=>1M", domain.disk])
        self.guest.run(["dd", f"of={domain.disk}", "conv=nocreat,notrunc,fsync"], stdin=boot_sector())
        self.guest.run(["virsh", "define", "/dev/stdin"], stdin=domain.definition().encode(), seconds=SLOW_SECONDS)

    def migrate(self, name: str, destination: "KvmHost", *options: str) -> None:
        """Migrate a domain live. Its definition and its autostart link stay on this host."""
        address = Net.MANAGEMENT.address(destination.guest.number)
        self.virsh("migrate", "--live", "--persistent", *options, name, f"qemu+tcp://{address}/system", "--migrateuri", f"tcp://{address}")

    def writes(self, domain: Domain) -> str:
        """Return one character for each write that the domain has tried on this host. See `domain.WRITTEN`."""
        return self.guest.run(["cat", domain.serial_log], check=False).out

    def os_brick(self, action: str, target: Target, lun: int) -> Any:
        """Let os-brick `connect`, `extend` or `disconnect` a volume through both portals, and return its result. Raises LabError."""
        if not self.guest.exists(_OS_BRICK_SOCKET):
            command = ["python3", "/lab/guest/os_brick_server.py", _OS_BRICK_SOCKET]
            self.guest.start(command, "/var/log/os-brick.log", {"PYTHONPATH": f"/{disk.OS_BRICK_SITE}"})
            wait_for(f"os-brick has started on {self.name}", lambda: self.guest.exists(_OS_BRICK_SOCKET), SLOW_SECONDS, 2)
        request = {"action": action, "portals": PORTALS, "iqn": target.iqn, "lun": lun}
        with self.guest.pipe(_OS_BRICK_SOCKET, SLOW_SECONDS) as connection, connection.makefile() as answers:
            connection.sendall(f"{json.dumps(request)}\n".encode())
            answer = json.loads(answers.readline())
        if "error" in answer:
            raise LabError(f"{self.name}: os-brick cannot {action} {target.name}: {answer['error']}", "read /var/log/os-brick.log there")
        return answer["result"]


class LibvirtLab(BootingLab):
    """KVM hosts that accept each other's migrations. The array's WWIDs are unique, like those of a real one."""

    guest_class = KvmGuest
    host_class = KvmHost

    def __init__(self, directory: Path, namespace: str, release: str = "", share: Path | None = None) -> None:
        if release not in ("", disk.RELEASE):
            raise LabError(f"the guests with libvirt have only the release {disk.RELEASE}")
        super().__init__(directory, namespace, disk.RELEASE, share)
        self.array = Array(self.array.directory, self.network, unique_wwids=True)

    @staticmethod
    def is_in(directory: Path) -> bool:
        return (directory / _MARKER).exists()

    def host(self, number: int) -> KvmHost:
        return cast(KvmHost, super().host(number))

    def up(self, names: "list[str]", *, multipathd: bool = True, systemd: bool = False) -> None:
        super().up(names)
        try:
            each([*self.hosts], lambda host: host.guest.run("sh /lab/guest/prepare-kvm-host", seconds=SLOW_SECONDS))
        except BaseException:
            self.down()
            raise

    def alerts(self) -> list[Any]:
        """Return the alerts that the hosts have delivered, the oldest first."""
        lines = [line for host in self.hosts for line in host.guest.run(["cat", INBOX], check=False).out.split("\n")[:-1]]
        return sorted(map(json.loads, lines), key=lambda alert: alert["time"])

    def grow(self, target: Target, lun: int, mebibytes: int, hosts: Sequence[Host]) -> None:
        """Grow a LUN that these hosts have attached. Their commands are held back meanwhile, because tgt would reject them."""
        links = [(host, net) for host in hosts for net in STORAGE_NETS.values()]
        for host, net in links:
            host.cut(net)
        try:
            self.array.grow(target, lun, mebibytes)
        finally:
            for host, net in links:
                host.restore(net)

    def _why_not(self) -> str:
        return disk.why_not()

    def _image(self) -> image.Image:
        return disk.installed()

    def _prepare(self) -> None:
        (self.directory / _MARKER).touch()
        super()._prepare()

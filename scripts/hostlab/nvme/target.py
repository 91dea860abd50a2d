"""The kernel's NVMe/TCP target (nvmet) in a QEMU guest. By default, the same guest connects to it over loopback."""

from collections.abc import Sequence
from typing import NamedTuple

from scripts.hostlab.machine import Guest

NQN_PREFIX = "nqn.2001-05.com.example:"
PORTS = (1, 2)
ANA_STATES = ("optimized", "non-optimized", "inaccessible", "persistent-loss", "change")
CONFIG = "/sys/kernel/config/nvmet"
_LOOPBACK = ("127.0.1.1", "127.0.2.1")
_ANA_GROUP = 2


class Subsystem(NamedTuple):
    """A subsystem with its own TCP port number, so that its discovery log lists no other subsystem."""

    name: str = "lab"
    number: int = 0

    @property
    def nqn(self) -> str:
        return NQN_PREFIX + self.name

    @property
    def service(self) -> int:
        return 4420 + self.number

    def wwid(self, nsid: int) -> str:
        """Return the WWID that a host shows for a namespace."""
        return f"uuid.00000000-0000-4000-8000-{self.number:04x}{nsid:08x}"


LAB = Subsystem()
NQN = LAB.nqn


class NvmeTarget:
    """One subsystem with two ports, and the faults that an array can cause. All changes can be repeated."""

    def __init__(self, guest: Guest, subsystem: Subsystem = LAB, addresses: Sequence[str] = _LOOPBACK) -> None:
        self._guest = guest
        self._subsystem = subsystem
        self._addresses = dict(zip(PORTS, addresses, strict=True))
        self._directory = f"{CONFIG}/subsystems/{subsystem.nqn}"

    def create(self, *nsids: int) -> None:
        """Create the subsystem with these namespaces, and export it to all hosts on both ports."""
        lines = [
            f"[ -d {CONFIG} ] || {{ modprobe -a nvmet-tcp nvme-tcp loop; mount -t configfs none /sys/kernel/config; }}",
            f"mkdir {self._directory} && cd {self._directory}",
            f"echo 1 > attr_allow_any_host; echo lab{self._subsystem.number} > attr_serial",
        ]
        for port, address in self._addresses.items():
            lines += [
                f"mkdir -p {self._port(port)}/ana_groups/{_ANA_GROUP} && cd {self._port(port)}",
                f"echo tcp > addr_trtype; echo ipv4 > addr_adrfam; echo {address} > addr_traddr",
                f"echo {self._subsystem.service} > addr_trsvcid; echo optimized > ana_groups/{_ANA_GROUP}/ana_state",
                f"ln -s {self._directory} subsystems/",
            ]
        self._run(*lines)
        for nsid in nsids:
            self.set_namespace(nsid, enabled=True)

    def admit_only(self, host_nqns: Sequence[str], key: str = "") -> None:
        """Refuse all other hosts. The kernel then requires `key` of these host NQNs in all subsystems that list them."""
        lines = [f"echo 0 > {self._directory}/attr_allow_any_host"]
        for nqn in host_nqns:
            lines.append(f"mkdir -p {CONFIG}/hosts/{nqn}; ln -s {CONFIG}/hosts/{nqn} {self._directory}/allowed_hosts/")
            if key:
                lines.append(f"echo {key} > {CONFIG}/hosts/{nqn}/dhchap_key")
        self._run(*lines)

    def connect(self) -> None:
        """Connect the target's own guest to both ports."""
        options = f"-s {self._subsystem.service} -n {self._subsystem.nqn} --reconnect-delay 2"
        self._run(*(f"nvme connect -t tcp -a {address} {options}" for address in self._addresses.values()), "udevadm settle")

    def set_port(self, port: int, *, up: bool) -> None:
        """Export the subsystem on a port, or withdraw it. The host's controller then keeps reconnecting."""
        link = f"{self._port(port)}/subsystems/{self._subsystem.nqn}"
        self._run(f"[ -L {link} ] || ln -s {self._directory} {link}" if up else f"[ ! -L {link} ] || rm {link}")

    def set_ana_state(self, port: int, state: str) -> None:
        """Set the ANA state that all namespaces have on a port."""
        self._run(f"echo {state} > {self._port(port)}/ana_groups/{_ANA_GROUP}/ana_state")

    def set_namespace(self, nsid: int, *, enabled: bool) -> None:
        """Present a namespace to the host, or remove it. It is created if necessary, and keeps its data."""
        directory = f"{self._directory}/namespaces/{nsid}"
        self._run(
            f"if [ ! -d {directory} ]; then",
            self._new_device(nsid),
            f"mkdir {directory} && cd {directory}",
            f"echo -n $device > device_path; echo {_ANA_GROUP} > ana_grpid",
            f"echo {self._subsystem.wwid(nsid).removeprefix('uuid.')} > device_uuid",
            "fi",
            f"echo {int(enabled)} > {directory}/enable",
        )

    def grow_namespace(self, nsid: int, mebibytes: int) -> None:
        """Enlarge a namespace, and notify the connected hosts. Raises CommandFailed if it is missing or already larger."""
        self._run(
            f"cd {self._directory}/namespaces/{nsid}; device=$(cat device_path)",
            self._enlarge_device(mebibytes),
            "echo 1 > revalidate_size",
        )

    def _enlarge_device(self, mebibytes: int) -> str:
        """Return a line of shell that enlarges the storage whose path is in `device`."""
        return f"[ $(stat -c %s $device) -le {mebibytes << 20} ]; truncate -s {mebibytes}M $device"

    def _new_device(self, nsid: int) -> str:
        """Return a line of shell that creates the storage of a namespace, and assigns its path to `device`."""
        return f"device=/var/lib/{self._subsystem.name}{nsid}.raw; truncate -s 64M $device"

    def _port(self, port: int) -> str:
        return f"{CONFIG}/ports/{len(PORTS) * self._subsystem.number + port}"

    def _run(self, *lines: str) -> None:
        self._guest.run(["sh", "-ec", "\n".join(lines)], seconds=180)

"""The kernel's NVMe/TCP target (nvmet) in a QEMU guest, which the same guest connects to over loopback."""

from scripts.hostlab.machine import Guest

NQN = "nqn.2001-05.com.example:lab"
PORTS = (1, 2)
_CONFIG = "/sys/kernel/config/nvmet"
_SUBSYSTEM = f"{_CONFIG}/subsystems/{NQN}"
_ANA_GROUP = 2


def namespace_wwid(nsid: int) -> str:
    """Return the WWID that the host shows for a namespace."""
    return f"uuid.00000000-0000-4000-8000-{nsid:012x}"


class NvmeTarget:
    """One subsystem with two ports, and the faults that an array can cause."""

    def __init__(self, guest: Guest) -> None:
        self._guest = guest

    def create(self, *nsids: int) -> None:
        """Create the subsystem with these namespaces and export it on both ports."""
        self._run(
            "modprobe -a nvmet nvmet-tcp nvme-tcp",
            "mount -t configfs none /sys/kernel/config 2>/dev/null || true",
            f"mkdir {_SUBSYSTEM}",
            f"echo 1 > {_SUBSYSTEM}/attr_allow_any_host",
        )
        for port in PORTS:
            self._run(
                f"mkdir {_CONFIG}/ports/{port} && cd {_CONFIG}/ports/{port}",
                f"echo tcp > addr_trtype; echo ipv4 > addr_adrfam; echo 127.0.{port}.1 > addr_traddr; echo 4420 > addr_trsvcid",
                f"mkdir ana_groups/{_ANA_GROUP}",
            )
            self.set_ana_state(port, "optimized")
            self.set_port(port, up=True)
        for nsid in nsids:
            self._run(
                f"truncate -s 64M /var/lib/namespace{nsid}.raw",
                f"mkdir {_SUBSYSTEM}/namespaces/{nsid} && cd {_SUBSYSTEM}/namespaces/{nsid}",
                f"echo -n /var/lib/namespace{nsid}.raw > device_path",
                f"echo {namespace_wwid(nsid).removeprefix('uuid.')} > device_uuid; echo {_ANA_GROUP} > ana_grpid",
            )
            self.set_namespace(nsid, enabled=True)

    def connect(self) -> None:
        """Connect the host to both ports."""
        self._run(*(f"nvme connect -t tcp -a 127.0.{port}.1 -s 4420 -n {NQN} --reconnect-delay 2" for port in PORTS), "udevadm settle")

    def set_port(self, port: int, *, up: bool) -> None:
        """Export the subsystem on a port, or withdraw it. The host's controller then keeps reconnecting."""
        link = f"{_CONFIG}/ports/{port}/subsystems/{NQN}"
        self._run(f"ln -s {_SUBSYSTEM} {link}" if up else f"rm {link}")

    def set_ana_state(self, port: int, state: str) -> None:
        """Set the ANA state that all namespaces have on a port."""
        self._run(f"echo {state} > {_CONFIG}/ports/{port}/ana_groups/{_ANA_GROUP}/ana_state")

    def set_namespace(self, nsid: int, *, enabled: bool) -> None:
        """Present a namespace to the host, or remove it."""
        self._run(f"echo {int(enabled)} > {_SUBSYSTEM}/namespaces/{nsid}/enable")

    def _run(self, *lines: str) -> None:
        self._guest.run(["sh", "-ec", "\n".join(lines)], seconds=180)

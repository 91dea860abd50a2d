"""Two guests that are set up like the hosts in the manual's examples, with the same addresses, iSCSI target and WWIDs.

The second guest is also the array, which saves booting a third. Unlike the LUNs of `san.py`, these LUNs are really shared.
"""

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.hostlab.machine import Guest
from scripts.hostlab.node import SETTINGS, Node, each

TARGET = "iqn.2001-05.com.example:a"
PORTALS = ("10.0.1.10", "10.0.2.10")
CHAP = ("n1", "at least 12 letters", "array", "another password")
"""The credentials for mutual CHAP that docs/how-to/iscsi-and-lvm.md shows. The array accepts no others."""
COMMAND_SECONDS = 180.0

_INSTALL = """
    groupadd --system pathmesh; groupadd --system pathmesh-admin; mkdir -p /run/systemd/system
    ip address add 192.0.2.1{n}/24 dev vec0; ip address add 10.0.1.{n}/24 dev vec1; ip address add 10.0.2.{n}/24 dev vec2
    echo 192.0.2.12 n2 pve2 >> /etc/hosts
    modprobe iscsi_tcp; iscsid
"""
_SETTINGS = "[multipath]\npoll_interval_ms = 2000\ndebounce_ms = 200\n"
"""Shorter than the defaults, to save time."""


class ManualHosts:
    """The hosts that the prompts of a page name. The digit at the end of a prompt selects the guest."""

    def __init__(self, nodes: "list[Node]") -> None:
        self._nodes = nodes

    def prepare(self) -> None:
        """Set up both hosts as after the installation, and start the array."""
        each(self._nodes, _install)
        array = self._nodes[1].guest
        for interface, portal in enumerate(PORTALS, 1):
            array.run(f"ip address add {portal}/24 dev vec{interface}")
        array.run(["/lab/guest/iscsi-array", "up", TARGET, " ".join(PORTALS), LUN_A, LUN_B])
        for node in self._nodes:
            array.run(["/lab/guest/iscsi-array", "chap", TARGET, f"iqn.2001-05.com.example:{node.name}", *CHAP])

    def become_proxmox(self) -> None:
        """Delete all traces of Pathmesh, and rename the hosts to pve1 and pve2. Their iSCSI sessions stay, and LUN B is blank again."""

        def reset(node: Node) -> None:
            node.guest.run(
                "set -e; systemctl disable --now pathmesh; rm -rf /var/lib/pathmesh /etc/pathmesh /etc/multipath/*;"
                f"mkdir -p /run/systemd/system; multipath -F; hostname pve{node.guest.number}"
            )
            node.guest.write(SETTINGS, _SETTINGS)

        each(self._nodes, reset)
        # `pvremove` leaves LVM's old metadata behind, and `storage create-vg` refuses a LUN with any data.
        self._nodes[1].guest.run(f"dd if=/dev/zero of=/var/lib/lab-san/{LUN_B}.raw bs=1M count=64 conv=notrunc,fsync")

    def run(self, prompt: str, command: str) -> tuple[int, str]:
        """Run a command of a page, and return its exit status and output."""
        return run_as_typed(self._nodes[int(prompt[-1]) - 1].guest, command)


def install_stand_ins(guest: Guest) -> None:
    """Install the stand-ins for programs that the guests lack or that are too slow in them."""
    guest.run("install /lab/guest/stand-ins/* /usr/local/bin")
    install_storage_lock(guest)


def install_storage_lock(guest: Guest) -> None:
    """Install the stand-ins for the Perl modules with which a printed command takes Proxmox VE's storage lock."""
    guest.run("mkdir -p /usr/local/lib/site_perl && cp -r /lab/guest/perl/PVE /usr/local/lib/site_perl")


def run_as_typed(guest: Guest, command: str) -> tuple[int, str]:
    """Run a command in bash, and return its exit status and its output in the order in which a terminal shows it."""
    argv = ["bash", "-o", "pipefail", "-c", f"exec 2>&1\n{command}"]
    result = guest.run(argv, check=False, seconds=COMMAND_SECONDS, env={"PYTHONUNBUFFERED": "1"})
    return result.code, result.out


def _install(node: Node) -> None:
    install_stand_ins(node.guest)
    node.guest.run("set -e" + _INSTALL.format(n=node.guest.number))
    node.guest.write(SETTINGS, _SETTINGS)

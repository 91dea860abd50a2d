"""The lab's networks: a management bridge and two storage bridges in a private network namespace. Needs root.

management  10.91.0.N   the lab's commands and the traffic between agents
san-a       10.91.1.N   one path to iSCSI targets
san-b       10.91.2.N   the other path
"""

import ctypes
import os
import queue
import socket
import subprocess
import threading
from enum import IntEnum
from pathlib import Path

from scripts.hostlab.cache import run
from scripts.hostlab.errors import LabError

_CLONE_NEWNET = 0x40000000
_CONNECT_SECONDS = 10.0
MTU = 1500
BRIDGE = 254
"""The last byte of each bridge's own address."""


class Net(IntEnum):
    """The networks, numbered like the guest's interfaces (`vec0`, …)."""

    MANAGEMENT = 0
    SAN_A = 1
    SAN_B = 2

    def address(self, guest: int) -> str:
        """Return a guest's address on this network."""
        return f"10.91.{int(self)}.{guest}"


STORAGE_NETS = {"a": Net.SAN_A, "b": Net.SAN_B}
"""The storage networks by their names on the command line."""


class Network:
    """A network namespace with its bridges. `close` removes it and everything in it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._path = Path("/run/netns") / name

    def open(self) -> None:
        """Create the namespace and its bridges. Raises LabError if the namespace already exists."""
        if self._path.exists():
            raise LabError(f"there is a network namespace {self.name} already", "./scripts/lab down")
        run("ip", "netns", "add", self.name)
        self._ip("link", "set", "lo", "up")
        for net in Net:
            # A bridge without an address of its own borrows one from its ports, and changes it when that guest is cut off.
            self._ip("link", "add", _bridge(net), "address", f"02:91:00:00:{int(net):02x}:{BRIDGE:02x}", "type", "bridge")
            self._ip("address", "add", f"{net.address(BRIDGE)}/24", "dev", _bridge(net))
            self._ip("link", "set", _bridge(net), "up")

    def close(self) -> None:
        """Delete the namespace if it exists."""
        if self._path.exists():
            run("ip", "netns", "del", self.name)

    @property
    def inside(self) -> tuple[str, ...]:
        """The command prefix that runs a program in the namespace."""
        return ("ip", "netns", "exec", self.name)

    def plug(self, guest: int, storage_mtu: int = MTU) -> list[str]:
        """Create a guest's tap interfaces and return their names in the order of `Net`."""
        for net in Net:
            self._ip("tuntap", "add", _tap(guest, net), "mode", "tap")
            mtu = MTU if net is Net.MANAGEMENT else storage_mtu
            self._ip("link", "set", _tap(guest, net), "mtu", str(mtu), "master", self._bridge_of(guest, net), "up")
        return [_tap(guest, net) for net in Net]

    def unplug(self, guest: int) -> None:
        """Delete a guest's tap interfaces."""
        for net in Net:
            self._delete(_tap(guest, net))

    def cut(self, guest: int, net: Net) -> None:
        """Disconnect a guest from a network. Its interface stays up, as with a failure beyond the first switch."""
        self._ip("link", "set", _tap(guest, net), "nomaster")

    def mend(self, guest: int, net: Net) -> None:
        """Reconnect a guest to a network after `cut`."""
        self._ip("link", "set", _tap(guest, net), "master", self._bridge_of(guest, net))

    def is_cut(self, guest: int, net: Net) -> bool:
        """Return whether a guest is disconnected from a network by `cut`."""
        link = Path("/sys/class/net") / _tap(guest, net)
        return bool(run(*self.inside, "sh", "-c", f"if [ -e {link} ] && [ ! -e {link}/master ]; then echo cut; fi"))

    def connect(self, address: str, port: int, seconds: float = _CONNECT_SECONDS) -> socket.socket:
        """Open a TCP connection from inside the namespace. Raises OSError."""
        answers: queue.SimpleQueue[socket.socket | OSError] = queue.SimpleQueue()
        # A thread can enter a namespace without its process, and a socket stays in the namespace where it was created.
        thread = threading.Thread(target=self._connect, args=(address, port, seconds, answers), daemon=True)
        thread.start()
        thread.join()
        answer = answers.get_nowait()
        if isinstance(answer, OSError):
            raise answer
        return answer

    def _connect(self, address: str, port: int, seconds: float, answers: "queue.SimpleQueue[socket.socket | OSError]") -> None:
        try:
            with self._path.open() as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
                    code = ctypes.get_errno()
                    raise OSError(code, f"{self._path}: {os.strerror(code)}")
            answers.put(socket.create_connection((address, port), timeout=seconds))
        except OSError as error:
            answers.put(error)

    def _bridge_of(self, guest: int, net: Net) -> str:
        return _bridge(net)

    def _delete(self, interface: str) -> None:
        subprocess.run(["ip", "-n", self.name, "link", "del", interface], capture_output=True, check=False)

    def _ip(self, *words: str) -> None:
        run("ip", "-n", self.name, *words)


class PairedNetwork(Network):
    """A network in which only the two guests of a pair reach each other over the storage networks."""

    def plug(self, guest: int, storage_mtu: int = MTU) -> list[str]:
        for net in STORAGE_NETS.values():
            self._ip("link", "add", self._bridge_of(guest, net), "up", "type", "bridge")
        return super().plug(guest, storage_mtu)

    def pair(self, guest: int, other: int) -> None:
        """Move the storage interfaces of `other` to the bridges of `guest`."""
        for net in STORAGE_NETS.values():
            self._ip("link", "set", _tap(other, net), "master", self._bridge_of(guest, net))

    def _bridge_of(self, guest: int, net: Net) -> str:
        return _bridge(net) if net is Net.MANAGEMENT else f"{_bridge(net)}g{guest}"


def _bridge(net: Net) -> str:
    return f"br{int(net)}"


def _tap(guest: int, net: Net) -> str:
    return f"g{guest}n{int(net)}"

"""The ports and LUNs of the lab's Fibre Channel SAN, and their faults.

A port's name ends with its fabric, `a` or `b`. It begins with a controller of the array, as in `c0a`, or with a host, as in `n1a`.

    action    array port                                                  host port
    stop      logs out, which the hosts learn immediately                 loses its link
    cut       goes silent, which the hosts notice after about 20 s        keeps its link, but its frames are lost
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from scripts.hostlab.errors import LabError
from scripts.hostlab.machine import Guest
from scripts.hostlab.network import Net
from scripts.hostlab.qemu import mac_address

FABRICS = {"a": Net.SAN_A, "b": Net.SAN_B}
ARRAY_PORTS = ("c0a", "c0b", "c1a", "c1b")
ALUA_STATES = {"optimized": 0, "non-optimized": 1, "standby": 2, "unavailable": 3, "transitioning": 15}
"""In the order of their numbers in SPC."""
LUN_MIB = 128
_SCRIPT = "/lab/guest/fc-san"
_SECONDS = 120
_LOGIN_SECONDS = 10
_FORGET_SECONDS = 35
"""How long a port must stay away until its neighbours have forgotten it: two and a half beacon intervals of 8 s, and their next check."""


def lun_wwid(number: int) -> str:
    """Return the WWID of a LUN: NAA 6, the target's vendor ID, and 25 digits of the serial number."""
    return f"36001405{_serial(number)}"


def _serial(number: int) -> str:
    return f"fc{number:023x}"


class FcSan:
    """An array with two controllers, and hosts. Each controller and each host has one port on each fabric."""

    def __init__(self, array: Guest, hosts: Sequence[Guest]) -> None:
        self._array = array
        self._hosts = hosts
        self._host_ports = {f"{host.name}{fabric}": (host, net) for host in hosts for fabric, net in FABRICS.items()}

    def create(self, luns: int) -> None:
        """Export the LUNs 0 to `luns` - 1 to all hosts, and start all ports. The hosts find their disks some seconds later."""
        self._on_array("array")
        for port in ARRAY_PORTS:
            for host in self._hosts:
                self._on_array("admit", port, self.wwpn(f"{host.name}{port[-1]}"))
        for number in range(luns):
            self.map(number)
        self._on_array("start", *ARRAY_PORTS)
        for host in self._hosts:
            host.run([_SCRIPT, "host"], seconds=_SECONDS)

    def wwpn(self, port: str) -> str:
        """Return the WWPN of a port, with colons."""
        if port in ARRAY_PORTS:
            return f"20:00:02:fc:00:00:{port[:2]}:0{port[2]}"
        host, net = self._host_ports[port]
        return f"20:00:{mac_address(host.number, net)}"

    def ports(self, *parts: str) -> list[str]:
        """Return the ports of these ports, controllers, hosts or fabrics. Raises LabError for any other name."""
        known = [*ARRAY_PORTS, *self._host_ports]
        selected = []
        for part in parts:
            ports = [port for port in known if part in (port, port[:-1], port[-1])]
            if not ports:
                raise LabError(f"there is no port, controller, host or fabric {part!r}", f"the ports are {', '.join(known)}")
            selected += ports
        return selected

    def stop(self, *parts: str) -> None:
        """Log array ports out, and take the links of host ports down."""
        with self._drained(parts):
            for host, net in self._switch_array_ports("stop", parts):
                host.run(f"ip link set vec{int(net)} down")

    def start(self, *parts: str) -> list[str]:
        """Undo `stop`. An array port to which no host logs in is restarted once, after a pause. Return those ports.

        Without a switch, a host that still remembers the port can ignore its return for ever.
        """
        for host, net in self._switch_array_ports("start", parts):
            host.run(f"ip link set vec{int(net)} up")
        if ignored := [port for port in self.ports(*parts) if port in ARRAY_PORTS and not self._await_login(port)]:
            self._on_array("stop", *ignored)
            time.sleep(_FORGET_SECONDS)
            self._on_array("start", *ignored)
        return ignored

    def cut(self, *parts: str) -> None:
        """Drop all frames of these ports."""
        with self._drained(parts):
            for host, net in self._switch_array_ports("cut", parts):
                host.network.cut(host.number, net)

    def mend(self, *parts: str) -> None:
        """Undo `cut`."""
        for host, net in self._switch_array_ports("mend", parts):
            host.network.mend(host.number, net)

    def map(self, number: int, mebibytes: int = LUN_MIB) -> None:
        """Export a LUN to all hosts, which find it at their next scan or login. Only a new LUN gets the given size."""
        self._on_array("map", str(number), _serial(number), str(mebibytes))

    def unmap(self, number: int) -> None:
        """Stop exporting a LUN. The hosts keep its devices."""
        self._on_array("unmap", str(number))

    def grow(self, number: int, mebibytes: int) -> None:
        """Grow a LUN to this size. The hosts do not notice until they rescan it."""
        self._on_array("grow", str(number), str(mebibytes))

    def set_alua_state(self, controller: str, state: str) -> None:
        """Set the ALUA state that all LUNs have on a controller."""
        self._on_array("alua", controller, str(ALUA_STATES[state]))

    @contextmanager
    def _drained(self, parts: Sequence[str]) -> Iterator[None]:
        """Keep new commands through these parts away from the array, whose kernel hangs if a fault interrupts a write."""
        places = []
        for port in self.ports(*parts):
            if port in ARRAY_PORTS:
                places.append(port)
                continue
            host, net = self._host_ports[port]
            port_id = host.run(f"cat /sys/class/net/vec{int(net)}/ctlr_*/host*/fc_host/*/port_id").out.strip()
            places.append(f"vec{int(net)}/{port_id}")
        self._on_array("drain", *places)
        try:
            yield
        finally:
            self._on_array("undrain", *places)

    def _await_login(self, port: str) -> bool:
        """Return whether any host logs in to an array port soon."""
        names = {"0x" + self.wwpn(f"{host.name}{port[-1]}").replace(":", "") for host in self._hosts}
        deadline = time.monotonic() + _LOGIN_SECONDS
        while names.isdisjoint(self._array.run([_SCRIPT, "logins", port], seconds=_SECONDS).out.split()):
            if time.monotonic() > deadline:
                return False
            time.sleep(1)
        return True

    def _switch_array_ports(self, action: str, parts: Sequence[str]) -> list[tuple[Guest, Net]]:
        """Apply an action to the array ports among `parts`, and return the host ports, which are left to the caller."""
        ports = self.ports(*parts)
        if array_ports := [port for port in ports if port in ARRAY_PORTS]:
            self._on_array(action, *array_ports)
        return [self._host_ports[port] for port in ports if port not in ARRAY_PORTS]

    def _on_array(self, *words: str) -> None:
        self._array.run([_SCRIPT, *words], seconds=_SECONDS)

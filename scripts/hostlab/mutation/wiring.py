"""The lab's networks, with a further one for each link in `links.py`. They have room for one guest."""

import subprocess
import sys
from pathlib import Path

from scripts.hostlab.cache import run
from scripts.hostlab.mutation.links import OWN_LINKS, Link
from scripts.hostlab.network import MTU, Network

_TAGGED, _UNTAGGED = "tagged", "untagged"


class LinkNetwork(Network):
    """A network namespace with one bridge for each of the setups' links."""

    _vlan_port: "subprocess.Popen[bytes] | None" = None

    def open(self) -> None:
        super().open()
        # Otherwise, the array would answer for each of its addresses on every link, and a wrong route could work.
        run(*self.inside, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore")
        for number, link in enumerate(OWN_LINKS):
            self._ip("link", "add", _bridge(link), "address", f"02:92:00:00:{number:02x}:fe", "up", "type", "bridge")
            if link.vlan:
                self._add_vlan_port(link)
            self._ip("address", "add", f"{link.peer}/24", "dev", _UNTAGGED if link.vlan else _bridge(link))
            if link.routed:
                self._ip("address", "add", f"{link.portal_address}/32", "dev", "lo")

    def close(self) -> None:
        self._delete(_TAGGED)
        if self._vlan_port is not None:
            self._vlan_port.wait(10)
        super().close()

    def plug(self, guest: int, storage_mtu: int = MTU) -> list[str]:
        taps = super().plug(guest, storage_mtu)
        for link in OWN_LINKS:
            for port in link.ports:
                self._ip("tuntap", "add", port, "mode", "tap")
                self._ip("link", "set", port, "master", _bridge(link), "up")
                taps.append(port)
        return taps

    def unplug(self, guest: int) -> None:
        super().unplug(guest)
        for link in OWN_LINKS:
            for port in link.ports:
                self._delete(port)

    def _add_vlan_port(self, link: Link) -> None:
        for tap in (_TAGGED, _UNTAGGED):
            self._ip("tuntap", "add", tap, "mode", "tap")
            self._ip("link", "set", tap, "up")
        self._ip("link", "set", _TAGGED, "master", _bridge(link))
        command = [*self.inside, sys.executable, "-I", str(Path(__file__).with_name("vlan_port.py")), _TAGGED, _UNTAGGED, str(link.vlan)]
        quiet = subprocess.DEVNULL
        self._vlan_port = subprocess.Popen(command, stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True)


def _bridge(link: Link) -> str:
    return f"to-{link.ports[0]}"

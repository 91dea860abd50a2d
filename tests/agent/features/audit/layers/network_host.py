"""A host made of files whose network managers give recorded answers. It starts sound, with three sessions.

eth1 has the MTU 9000 and reaches its portal through a gateway. br0 is a bridge on eth2, and bond0.5 a VLAN on a bond of eth3 and eth4.
"""

import json
import re
import time
from ipaddress import ip_interface
from pathlib import Path
from types import SimpleNamespace

from agent.features.audit.layers.network import Peer, network_layers
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS
from apply.host.kernel.iscsi import Connection
from apply.host.network.interfaces import InterfaceDetails, LocalAddress
from apply.host.network.routes import Route
from apply.host.run_command import ProgramOutput
from apply.volumes.boot.last_boot import LastBoot
from apply.volumes.boot.network.running import Netlink
from apply.volumes.boot.tools import Tools
from apply.volumes.boot.units import Units

DATA = Path(__file__).parents[4] / "data/network"
UNITS, WANTS = "usr/lib/systemd/system", "etc/systemd/system/multi-user.target.wants"
SERVICES = {
    "ifupdown": "networking.service",
    "ifupdown2": "networking.service",
    "networkd": "systemd-networkd.service",
    "netplan": "systemd-networkd.service",
    "network-manager": "NetworkManager.service",
}
_INSTALLED = {
    "ifupdown": {
        "usr/bin/ip": "#!",
        "usr/sbin/ifup": "#!",
        "usr/sbin/ifquery": Path("usr/sbin/ifup"),
        "usr/sbin/brctl": "#!",
        "etc/network/if-pre-up.d/bridge": "#!",
        "etc/network/if-pre-up.d/ifenslave": "#!",
        f"{UNITS}/ifup@.service": "[Unit]",
    },
    "ifupdown2": {
        "usr/bin/ip": "#!",
        "usr/share/ifupdown2/ifupdown2": "#!",
        "usr/sbin/ifquery": Path("usr/share/ifupdown2/ifupdown2"),
        "etc/default/networking": "VERBOSE=no",
        "etc/network/ifupdown2/addons.conf": "pre-up,address",
    },
    "networkd": {"proc/7/stat": f"7 (systemd-network) S{' 0' * 18} 300"},
    "netplan": {"usr/lib/systemd/system-generators/netplan": "#!", f"{WANTS}/systemd-networkd.service": None},
    "network-manager": {"proc/7/stat": f"7 (NetworkManager) S{' 0' * 18} 300"},
}
BOOT_SECONDS, CAME_UP = 30.0, 5.0


class NetworkHost:
    """The files are newer than the boot and the daemons, until `reboot` is called."""

    def __init__(self, root, manager, variant="sound"):
        self.root, self.is_proxmox, self.asked = root, False, []
        self.booted, self.boot_seconds, self.runs = time.time() - 1000, BOOT_SECONDS, {}
        self.addresses = {
            f"10.0.{number}.11": LocalAddress(ip_interface(f"10.0.{number}.11/24"), name, created=CAME_UP)
            for number, name in enumerate(("eth1", "br0", "bond0.5"), start=1)
        }
        self.peers = {"10.0.1.11": "10.9.0.10", "10.0.2.11": "10.0.2.10", "10.0.3.11": "10.0.3.10"}
        self.routes = {"10.0.1.11": Route("eth1", "10.0.1.1"), "10.0.2.11": Route("br0"), "10.0.3.11": Route("bond0.5")}
        self.details, self.below, self.bound = {}, {}, {}
        for number in range(1, 5):
            self.add_link(f"eth{number}", InterfaceDetails(macs=(f"02:00:00:00:00:0{number}",)))
        self.add_link("tap0", InterfaceDetails("tun"))
        self.add_link("br0", InterfaceDetails("bridge"), "eth2", "tap0")
        self.add_link("bond0", InterfaceDetails("bond", bond_mode=1), "eth3", "eth4")
        self.add_link("bond0.5", InterfaceDetails("vlan", vlan_id=5), "bond0")
        self.set_mtu("eth1", 9000)

        recorded = json.loads((DATA / f"{manager}.json").read_text())
        self.answers = recorded["sound"]["answers"] | recorded[variant]["answers"]
        self.change({f"{UNITS}/{SERVICES[manager]}": "[Unit]", f"{WANTS}/{SERVICES[manager]}": "[Unit]"} | _INSTALLED[manager])
        self.change(recorded["sound"]["files"] | recorded[variant]["files"])
        # See the README of the data.
        self.edit_answers(r"(?m)::(\w+:.*/(bond0|bond0\.5|eth3|eth4)\.nmconnection)$", r":\2:\1")
        self.tools = Tools(root, self)

    def add_link(self, name, details, *lowers):
        self.details[name] = details
        files = {"mtu": "1500", "ifindex": str(len(self.details))} | {f"lower_{lower}": "" for lower in lowers}
        self.change({f"sys/class/net/{name}/{file}": text for file, text in (files if details.kind else files | {"device": ""}).items()})
        if details.kind != "vlan":
            self.change({f"sys/class/net/{lower}/master": Path("sys/class/net", name) for lower in lowers})

    def set_mtu(self, name, mtu):
        self.change({f"sys/class/net/{name}/mtu": str(mtu)})

    def set_address(self, address, /, **fields):
        self.addresses[address] = self.addresses[address]._replace(**fields)

    def change(self, files):
        """Write texts, create links to paths, and delete the files whose value is None."""
        for name, content in files.items():
            file = self.root / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.unlink(missing_ok=True)
            if isinstance(content, Path):
                file.symlink_to(self.root / content)
            elif content is not None:
                file.write_text(content)
                file.chmod(0o600 if "system-connections" in name else 0o755)

    def edit(self, name, old, new):
        text = (self.root / name).read_text()
        assert old in text
        self.change({name: text.replace(old, new)})

    def edit_answers(self, pattern, replacement):
        self.answers = {
            command: [status, *(re.sub(pattern, replacement, text) for text in texts)] for command, (status, *texts) in self.answers.items()
        }

    def reboot(self):
        """Let the boot and the daemons start after the last change of a file."""
        self.booted = time.time() + 1

    def sibling(self):
        return self

    async def run(self, *argv, seconds, directory=None):
        command = " ".join(argv).replace(str(self.root), "")
        self.asked.append(command)
        answer = self.answers[command]
        if isinstance(answer, Exception):
            raise answer
        return ProgramOutput(*answer)

    async def layers(self, requested=True):
        """Return all layers by their names."""
        self.tools.begin(requested=requested)
        boot = NextBoot(self.root, self.tools, LastBoot(self.root, self.booted, self.boot_seconds, runs=self.runs), Units(self.root))
        sessions = {
            number: Peer(f"{peer}:3260", Connection(peer, 3260, source, 40000, self.bound.get(source, "")) if source else None)
            for number, (source, peer) in enumerate(self.peers.items())
        }
        netlink = Netlink(self.addresses.values, self.details.__getitem__, lambda connection: self.routes[connection.source])
        host = SimpleNamespace(access=SimpleNamespace(is_proxmox_host=self.is_proxmox))
        self.below = await network_layers(host, boot, sessions, netlink)
        layers = [layer for below in self.below.values() for layer in below]
        for layer in layers:  # the list grows
            layers += layer.below
        return {layer.name: layer for layer in layers}

    async def verdict(self):
        """Return the layers that do not return, and with a `?` those that are not checked. A route is named by its peer."""
        verdicts = {name.rpartition(" ")[2]: layer.verdict.result for name, layer in (await self.layers()).items()}
        return " ".join(sorted(name + ("" if result == DOES_NOT_RETURN else "?") for name, result in verdicts.items() if result != RETURNS))

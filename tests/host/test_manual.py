"""The how-to pages that need a real host, run as typed on one pair of guests. Each page starts from the state that the previous one left.

test_boot.py runs "Boot from SAN" in audit.md, because it already has a host that boots from a LUN.
"""

import json
from typing import Any

import pytest

from scripts.cluster.sample import LUN_A
from scripts.hostlab.manual_hosts import ManualHosts
from scripts.hostlab.node import WWIDS, Node, each
from scripts.manual.real_hosts import ISCSI, PROXMOX, REMOVE_PACKAGE, REMOVE_PIP, SHARED_LVM, UNINSTALL
from scripts.manual.runner import run_page

RETRY_SECONDS = 90
MULTIPATH_CONF = f"""\
defaults {{
\tuser_friendly_names yes
}}
blacklist {{
\twwid .*
}}
blacklist_exceptions {{
\twwid "{LUN_A}"
}}
"""
PROXMOX_NODES = {f"pve{number}": {"id": number, "online": 1, "ip": f"192.0.2.1{number}"} for number in (1, 2)}
STORAGE_CFG = "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n\nlvm: vmstore\n\tvgname vmstore\n\tcontent images\n\tshared 1\n\n"


def configure_like_proxmox(node: Node) -> None:
    """Give the host the files of /etc/pve, and the map `mpatha` from its own multipath.conf."""
    node.guest.write("/etc/pve/storage.cfg", STORAGE_CFG)
    members = {"nodename": f"pve{node.guest.number}", "cluster": {"name": "lab", "quorate": 1}, "nodelist": PROXMOX_NODES}
    node.guest.write("/etc/pve/.members", json.dumps(members))
    node.guest.write("/etc/pve/.vmlist", '{"version": 1}')
    node.guest.write("/etc/multipath.conf", MULTIPATH_CONF)
    node.guest.write(WWIDS, f"/{LUN_A}/\n")
    node.reconfigure()
    node.disk(LUN_A, "mpatha")


@pytest.mark.nightly
def test_the_pages_that_need_a_real_host(guests: Any) -> None:
    with guests("n1", "n2") as nodes:
        n1, n2 = nodes
        hosts = ManualHosts(nodes)
        hosts.prepare()
        n1.run("init", "--manage", "--cluster", "san", "--address", "192.0.2.11", "--start", seconds=180)
        n1.guest.run("pathmesh token create --role admin | ssh n2 pathmesh join - --manage --address 192.0.2.12 --start", seconds=180)
        run_page(ISCSI, hosts.run, retry_seconds=RETRY_SECONDS)
        run_page(SHARED_LVM, hosts.run, retry_seconds=RETRY_SECONDS)

        # The guests have no package. `scripts/package --check` runs these steps.
        elsewhere = {step.command for step in REMOVE_PACKAGE.steps() + REMOVE_PIP.steps()}
        run_page(
            UNINSTALL,
            lambda prompt, command: (0, "") if command in elsewhere else hosts.run(prompt, command),
            retry_seconds=RETRY_SECONDS,
        )

        hosts.become_proxmox()
        each(nodes, configure_like_proxmox)
        n2.guest.run("vgcreate vmstore /dev/mapper/mpatha && PVE_VERSION=8 pvesm alloc vmstore 100 vm-100-disk-0 8M")
        n2.guest.run("pvesm alloc vmstore 101 vm-101-disk-0 8M")
        run_page(PROXMOX, hosts.run, retry_seconds=RETRY_SECONDS)

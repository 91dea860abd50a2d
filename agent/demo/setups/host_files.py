"""The parts of the wiring that a host can see, as lines of its LUN file (`apply.simulated`) and as sysfs files for native NVMe."""

import shutil
from collections.abc import Collection, Mapping
from pathlib import Path

from agent.demo.setups.wiring import Link, Pool, Port, Wiring
from apply.simulated.tree.maps import MapLayout
from apply.simulated.tree.writer import TreeWriter
from apply.simulated.users import Users


def host_port_lines(wiring: Wiring, port: Port, down: Collection[str]) -> list[str]:
    """Return the lines that describe a host port. It has no link while it or its switch is down."""
    if wiring.transport == "sas":
        return []
    address = f'wwpn = "0x{port.address}"' if wiring.transport == "fc" else f'address = "{port.address}"'
    link = "up" if {port.name, port.physical, port.fabric}.isdisjoint(down) else "down"
    lines = ["[[host_port]]", address, f'pci = "{port.pci}"', f'link = "{link}"']
    if port.fabric in wiring.fabric_names:
        lines.append(f'fabric_name = "0x{wiring.fabric_names[port.fabric]}"')
    if port.physical:
        lines.append(f'physical = "0x{wiring.port(port.physical).address}"')
    return lines


def path_end_lines(transport: str, link: Link, lun: str) -> list[str]:
    """Return the lines that describe the two ends of a path."""
    host, array = link.host, link.array
    if transport == "iscsi":
        target = array.node_name.format(lun=lun)
        lines = [f'host_adapter = "{host.address}"', f'target_wwnn = "{target}"', f'portal = "{array.address}:3260"']
    elif transport == "sas":
        lines = [f'host_adapter = "{host.address}"', f'target_wwnn = "0x{array.address}"', 'protocol = "scsi:sas"']
    else:
        lines = [f'host_wwnn = "0x20{host.address[2:]}"', f'host_wwpn = "0x{host.address}"', f'host_adapter = "{host.pci}"']
        lines += [f'target_wwnn = "0x{array.node_name}"', f'target_wwpn = "0x{array.address}"']
    if array.group is not None:
        lines.append(f"port_group = {array.group}")
    return lines


def raid_wwid(node: str) -> str:
    """Return the WWID of a node's local RAID volume."""
    return f"36d0946606ebd5c002a000000{int(node.removeprefix('n')):08x}"


def local_disk_lines(node: str) -> list[str]:
    """Return the lines for two mounted local disks: a RAID volume with a map, and a SAS disk without one."""
    disk = f"5000c500d1e2{int(node.removeprefix('n')):03x}"
    return [
        *("[[lun]]", f'wwid = "{raid_wwid(node)}"', 'vendor = "DELL"', 'product = "PERC H740P Mini"', f"size_bytes = {1 << 38}"),
        'mount = "/var/lib/vz"',
        *("[[lun.path]]", 'dev = "sdzza"', 'hcil = "90:2:0:0"', 'host_adapter = "0000:18:00.0"'),
        *("[[lun]]", f'wwid = "3{disk}3"', 'vendor = "SEAGATE"', 'product = "ST1200MM0009"', f"size_bytes = {1 << 40}"),
        *('mount = "/srv/scratch"', 'direct = "sdzzb"'),
        *("[[lun.path]]", 'dev = "sdzzb"', 'hcil = "91:0:0:0"', 'host_adapter = "0000:02:00.0"'),
        *(f'target_wwnn = "0x{disk}1"', 'protocol = "scsi:sas"'),
    ]


def write_namespace_users(root: Path, users: Mapping[int, Users], present: Collection[int]) -> None:
    """Write the guests of each namespace, by NSID, below a host's root. Only the `present` namespaces have a block device."""
    layout = MapLayout(root.absolute(), {}, {})
    for nsid, of_namespace in users.items():
        layout.add_namespace(f"nvme0n{nsid}", f"259:{nsid}", of_namespace, exists=nsid in present)
    TreeWriter(root, "namespaces").write(layout.finish(with_users=True))


def write_nvme_tree(root: Path, pool: Pool, links: Mapping[Link, str], namespaces: Mapping[int, tuple[int, str]]) -> None:
    """Write the sysfs files of one subsystem. `links` has the state of each link, and `namespaces` the size and state by NSID.

    A state is `ready`, `failed` or `removed`.
    """
    subsystem = root / "class/nvme-subsystem/nvme-subsys0"
    files = {"subsysnqn": pool.ports[0].node_name, "model": pool.product, "serial": "5A1E3F2B7D84C000", "iopolicy": "round-robin"}
    present = {nsid: size for nsid, (size, state) in namespaces.items() if state != "removed"}
    for number, (link, state) in enumerate(links.items()):
        if state == "removed":
            continue
        files[f"nvme{number}/transport"] = "tcp"
        files[f"nvme{number}/address"] = f"traddr={link.array.address},trsvcid=4420,host_traddr={link.host.address}"
        files[f"nvme{number}/state"] = "live" if state == "ready" else "connecting"
        for nsid in present:
            files[f"nvme{number}/nvme0c{number}n{nsid}/ana_state"] = "optimized" if namespaces[nsid][1] == "ready" else "inaccessible"
    for nsid, size in present.items():
        files |= {f"nvme0n{nsid}/nsid": str(nsid), f"nvme0n{nsid}/wwid": pool.wwid.format(nsid), f"nvme0n{nsid}/size": str(size // 512)}
    # The agent must never see half of a controller, so a link switches between two copies.
    current = subsystem.readlink().name if subsystem.is_symlink() else ""
    copy = root.absolute() / "devices/virtual/nvme-subsystem" / ("odd" if current == "even" else "even")
    shutil.rmtree(copy, ignore_errors=True)
    for name, text in files.items():
        (copy / name).parent.mkdir(parents=True, exist_ok=True)
        (copy / name).write_text(f"{text}\n")
    subsystem.parent.mkdir(parents=True, exist_ok=True)
    (root / "new").symlink_to(copy)
    (root / "new").replace(subsystem)

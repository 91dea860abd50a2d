"""Simulated hosts with a shared LUN and two libvirt guests, for real agents and for those in virtual time."""

from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.libvirt_files import disk, status

DISKS = disk("/dev/mapper/san-shop--root")


def root_of(node):
    return node.luns.parent / "multipathd.sock.host"


def write(node, name, text):
    file = root_of(node) / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def describe(node, shop="", phase="mapped", job=""):
    """Describe a LUN with two guests. `shop` is the state of one of them, and the other runs on n1."""
    lines = ["[[lun]]", f'wwid = "{WWID}"', "size_bytes = 67108864", 'vendor = "ACME"', 'product = "X"', 'volume_group = "san"']
    for number, (name, runs) in enumerate({"neighbour": node.name == "n1", "shop": bool(shop)}.items(), 1):
        lines += ["[[lun.guest]]", f"id = {number}", 'type = "libvirt"', f'name = "{name}"', f"running = {str(runs).lower()}"]
    for port in (1, 2):
        lines += ["[[lun.path]]", f'dev = "sd{"ab"[port - 1]}"', f'target_wwpn = "0x2{port}7000c0ff3a0000"', f'phase = "{phase}"']
        lines.append(f'host_wwpn = "0x2100000e1e000{node.name[1]}0{port}"')
    node.luns.write_text("\n".join(lines) + "\n")
    if not node.is_running:
        return
    node.ask_host("show daemon")  # the simulator updates its files before each reply
    (root_of(node) / "run/libvirt/qemu/shop.xml").unlink(missing_ok=True)
    if shop:
        [pid] = [file.parent.name for file in root_of(node).glob("proc/*/cgroup") if "shop" in file.read_text()]
        write(node, "run/libvirt/qemu/shop.xml", status("shop", DISKS, pid, shop, job=job))

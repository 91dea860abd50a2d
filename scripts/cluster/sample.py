"""The sample cluster of the demo: two LUNs with two paths each on every node, a multipath storage, and an lvm storage on LUN A."""

from apply.host.identity.path_identity import PathIdentity, PathKind
from scripts.cluster.nodes import Node

LUN_A = "3600140500000000a0000000000000001"
LUN_B = "3600140500000000b0000000000000002"
SIZES = {LUN_A: 64 * 2**30, LUN_B: 16 * 2**30}
HAND_MADE = "3600a098038314353763f505349676e35"
_GUESTS = {
    (LUN_A, "n1"): ['volume_group = "vg_san"', 'guest = [{id = 101, name = "web1"}, {id = 102, name = "spare", running = false}]'],
    (LUN_A, "n2"): ['volume_group = "vg_san"', 'guest = [{id = 104, name = "db1"}, {id = 220, type = "ct", disk = "thin"}]'],
    (LUN_B, "n1"): ['guest = [{id = 110, name = "files"}]'],
}
"""The lines of the LUN file that describe the guests, by LUN and node."""


def path_id(node: Node, fabric: int) -> str:
    """Return the identity of the node's path through one of the two fabrics."""
    return PathIdentity(PathKind.FC, f"0x2100000e1e00{_number(node):02x}{fabric:02x}", f"0x50014380242b{fabric:02x}01").text()


def write_luns(node: Node, *, guests: bool = False) -> None:
    """Write the LUN file of a node's simulated host. There are two fabrics, so each LUN has two paths.

    With `guests`, LUN A has a volume group with two guests on each of the first two nodes, and LUN B is the raw disk of a guest on n1.
    """
    lines = []
    for index, (wwid, size) in enumerate(SIZES.items()):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', 'rev = "8888"', f"size_bytes = {size}"]
        lines += _GUESTS.get((wwid, node.name), ["open = false"]) if guests else []
        for fabric in (1, 2):
            lines += [
                "[[lun.path]]",
                f'dev = "{device(index, fabric)}"',
                f'host_wwnn = "0x2000000e1e00{_number(node):02x}{fabric:02x}"',
                f'host_wwpn = "0x2100000e1e00{_number(node):02x}{fabric:02x}"',
                'target_wwnn = "0x50014380242b0000"',
                f'target_wwpn = "0x50014380242b{fabric:02x}01"',
                f'host_adapter = "0000:3b:00.{fabric - 1}"',
                "prio = 50",
            ]
    node.luns.write_text("\n".join(lines) + "\n")


def device(lun: int, fabric: int) -> str:
    """Return the kernel device name of a path."""
    return "sd" + "abcd"[2 * lun + fabric - 1]


def _number(node: Node) -> int:
    return int(node.name.removeprefix("n"))


def write_hand_made_lun(node: Node, paths: int, guests: str = "") -> None:
    """Give a simulated host only the map `db-lun`, which its own files configure, with the first `paths` of its four paths.

    `guests` is the content of a TOML array of the guests in the LUN's volume group.
    """
    if not node.luns.exists():
        (node.etc / "wwids").write_text(f"/{HAND_MADE}/\n")
        (node.etc / "conf.d/local.conf").write_text(f"multipaths {{\n multipath {{\n  wwid {HAND_MADE}\n  alias db-lun\n }}\n}}\n")
    lines = ["[[lun]]", f'wwid = "{HAND_MADE}"', 'vendor = "NETAPP"', 'product = "LUN C-Mode"', f"size_bytes = {2**30}"]
    lines += ['volume_group = "vmdata"', f"guest = [{guests}]"]
    for index in range(paths):
        lines += ["[[lun.path]]", f'dev = "sd{"abcd"[index]}"', f'host_wwpn = "0x2100000e1e00{_number(node):02x}{index % 2 + 1:02x}"']
        lines += ['target_wwnn = "0x50014380242b0000"', f'target_wwpn = "0x50014380242b{index + 1:02x}01"']
    new = node.luns.with_suffix(".new")
    new.write_text("\n".join(lines) + "\n")
    new.replace(node.luns)

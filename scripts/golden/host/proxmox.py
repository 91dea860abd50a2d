"""The record in which a node stores Proxmox VE's multipath.cfg, and the cells with its LUNs and its nodes."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.facts import facts_cell
from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage
from apply.cells.storage import ProxmoxLuns, RequestedLun
from apply.syntax.multipath_cfg import ProxmoxLun

WWID = "3600140500000000a0000000000000001"
MEMBERS = ProxmoxFacts("pve1", "lab", ["pve1", "pve9"], [SharedStorage("vm", "lvm", ["pve9"], [WWID]), SharedStorage("san", "iscsi")])


def proxmox_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "multipath-cfg.record", msgspec.json.encode([ProxmoxLun(WWID, 1, "ledger", frozenset({"n1"}), "9", 4)])
    yield "luns-cell.json", msgspec.json.encode(ProxmoxLuns({WWID: RequestedLun("ledger", 4)}).to_plain())
    yield "members.cell", msgspec.msgpack.encode(facts_cell(MEMBERS.SUBJECT, MEMBERS))

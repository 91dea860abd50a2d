"""The record in which a node stores Proxmox VE's multipath.cfg, and the cells with its LUNs and its nodes."""

from apply.cells.audit.proxmox import ProxmoxFacts, SharedStorage

WWID = "3600140500000000a0000000000000001"
MEMBERS = ProxmoxFacts("pve1", "lab", ["pve1", "pve9"], [SharedStorage("vm", "lvm", ["pve9"], [WWID]), SharedStorage("san", "iscsi")])

"""The entries of the SCSI disks that are the paths of a simulated LUN."""

from pathlib import Path
from types import MappingProxyType

from apply.simulated.attachment import Bus, bus_of
from apply.simulated.lun_file import SECTOR_BYTES, TRANSPORT_FAULTS, UNDEFINED, LunSpec, PathCondition, PathSpec, Phase
from apply.simulated.tree.places import HostPlaces, device_place
from apply.simulated.tree.writer import Entries, attributes

REQUEST_KB, _SMALL_REQUEST_KB = 1280, 64
_WWID_KINDS = {"3": "naa.", "2": "eui."}
_PORT_GROUP_DESIGNATOR = bytes([0x01, 0x15, 0, 4, 0, 0])
"""The start of a binary designator of type 5 that is associated with the target port (SPC-4, 7.8.6.8)."""


def path_device_entries(lun: LunSpec, ports: HostPlaces = MappingProxyType({})) -> Entries:
    """Return the text files and links of all paths, in the order in which the kernel makes them visible."""
    entries: Entries = {}
    wwid = _WWID_KINDS[lun.wwid[0]] + lun.wwid[1:] if lun.wwid[0] in _WWID_KINDS else f"t10.{lun.wwid}"
    for path in lun.paths:
        device, fault = device_place(path, ports), device_fault(lun, path)
        block = f"{device}/block/{path.dev}"
        sectors = (lun.size_bytes if path.size_bytes is None else path.size_bytes) // SECTOR_BYTES
        entries |= attributes(device, {"wwid": wwid, "vendor": lun.vendor, "model": lun.product, "state": _state(path, fault)})
        entries |= attributes(block, {"dev": path.dev_t, "size": sectors})
        if path.target_wwnn != UNDEFINED and bus_of(path) is Bus.SAS:
            entries[f"{device}/sas_address"] = f"{path.target_wwnn}\n"
        if fault:
            entries[f"{device}/access_state"] = "unavailable\n" if fault == "unavailable" else "active/optimized\n"
            request_kb = _SMALL_REQUEST_KB if fault == "small-requests" else REQUEST_KB
            entries |= attributes(f"{block}/queue", {"max_sectors_kb": request_kb, "max_hw_sectors_kb": REQUEST_KB})
        entries[f"{block}/device"] = Path("../../..", device.rpartition("/")[2])
        entries[f"dev/{path.dev}"] = ""
        entries[f"sys/block/{path.dev}"] = Path(f"../{block.removeprefix('sys/')}" if block.startswith("sys/") else f"../../{block}")
    return entries


def identification_pages(lun: LunSpec, ports: HostPlaces) -> Entries:
    """Return the binary VPD pages 0x83 of the paths that have a port group."""
    return {f"{device_place(path, ports)}/vpd_pg83": _vpd_page(path.port_group) for path in lun.paths if path.port_group is not None}


def device_fault(lun: LunSpec, path: PathSpec) -> str:
    """Return the fault that the path's device shows, as opposed to its remote port or session, or an empty string."""
    if path.phase.is_down:
        return ""
    if path.state is PathCondition.OFFLINE:
        return "offline"
    if path.state.usable:
        return path.fault if path.fault == "small-requests" else ""
    if path.fault in TRANSPORT_FAULTS:
        return ""
    return path.fault or ("lun-refused" if lun.array.unmapped else "")


def _state(path: PathSpec, fault: str) -> str | None:
    if path.state.usable or path.phase.is_down or fault:
        return path.device_state
    # The file gives no reason why the path is down. A running device would be evidence against most reasons.
    return Phase.FAILED.device_state if path.fault else None


def _vpd_page(group: int) -> str:
    designator = _PORT_GROUP_DESIGNATOR + group.to_bytes(2, "big")
    return (bytes([0, 0x83, 0, len(designator)]) + designator).decode("ascii", "surrogateescape")

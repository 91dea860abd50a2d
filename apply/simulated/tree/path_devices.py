"""The sysfs entries of the path devices of a simulated LUN that is used without a map."""

from pathlib import Path

from apply.simulated.lun_file import SECTOR_BYTES, UNDEFINED, LunSpec, PathSpec

_WWID_KINDS = {"3": "naa.", "2": "eui."}


def path_device_entries(lun: LunSpec) -> dict[str, str | Path]:
    """Return the files and links of all paths, in the order in which the kernel makes them visible."""
    entries: dict[str, str | Path] = {}
    for path in lun.paths:
        parent, attributes = _transport(path)
        device = f"devices/{parent}/target{':'.join(map(str, path.hcil[:3]))}/{':'.join(map(str, path.hcil))}"
        block = f"{device}/block/{path.dev}"
        sectors = (lun.size_bytes if path.size_bytes is None else path.size_bytes) // SECTOR_BYTES
        attributes[f"{device}/wwid"] = _WWID_KINDS[lun.wwid[0]] + lun.wwid[1:] if lun.wwid[0] in _WWID_KINDS else f"t10.{lun.wwid}"
        attributes |= {f"{device}/vendor": lun.vendor, f"{device}/model": lun.product}
        attributes |= {f"{block}/dev": path.dev_t, f"{block}/size": str(sectors)}
        entries |= {f"sys/{name}": f"{value}\n" for name, value in attributes.items()}
        entries |= {f"run/udev/data/b{path.dev_t}": f"E:ID_SERIAL={lun.wwid}\n", f"dev/{path.dev}": ""}
        entries |= {f"sys/{block}/device": Path("../.."), f"sys/block/{path.dev}": Path("..", block)}
    return entries


def _transport(path: PathSpec) -> tuple[str, dict[str, str]]:
    """Return the parent of a path's target in the device tree, and the attributes of its transport by their path in /sys."""
    number, channel, target, _ = path.hcil
    # Each path gets its own adapter and port, because a LUN file may give one SCSI host several port names.
    host = f"host{number}{path.dev_t.replace(':', '')}"
    if path.host_wwpn != UNDEFINED:
        port = f"rport-{host.removeprefix('host')}:{channel}-{target}"
        names = {f"class/fc_host/{host}/port_name": path.host_wwpn, f"class/fc_remote_ports/{port}/port_name": path.target_wwpn}
        return f"platform/{host}/{port}", names
    if path.protocol == "scsi:iscsi":
        session = host.replace("host", "session")
        names = {f"class/iscsi_host/{host}/ipaddress": path.host_adapter, f"class/iscsi_session/{session}/targetname": path.target_wwnn}
        if path.portal:
            connection = f"class/iscsi_connection/{host.replace('host', 'connection')}:0"
            names[f"{connection}/persistent_address"], names[f"{connection}/persistent_port"] = path.portal.split(":")
            names[f"class/iscsi_session/{session}/tpgt"] = "1"
        return f"platform/{host}/{session}", names
    return f"platform/{host}", {}

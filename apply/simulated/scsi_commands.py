"""The commands that stand in for sysfs and SG_IO. The real multipathd does not have them.

    show scsi disks                     all disks, as a JSON list
    show scsi map WWID                  the exact size of the map in bytes as JSON, or null
    show scsi identity DEV INSTANCE     the response to an INQUIRY, as a JSON list of the answer and the WWID
    show scsi capacity DEV INSTANCE     the response to a READ CAPACITY in bytes as JSON, or null
    scsi rescan DEV INSTANCE            read the size and the WWID again
    scsi offline DEV INSTANCE           make the device reject all commands until it is deleted
    scsi delete DEV INSTANCE            delete the device
    scsi scan                           find new LUNs and deleted devices

A device whose instance number differs is skipped, and counts as silent.
"""

import json
from collections.abc import Iterator

from apply.simulated.lun_file import SECTOR_BYTES, UNDEFINED, LunSpec, PathSpec
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.scsi_disks import SILENT

SCSI_READS = "show scsi "
SCSI_WRITES = "scsi "


def execute_scsi_command(daemon: SimulatedDaemon, command: str) -> str:
    """Run one command and return the reply."""
    disks = daemon.scsi
    match command.split():
        case ["show", "scsi", "disks"]:
            return json.dumps(list(_describe_disks(daemon))) + "\n"
        case ["show", "scsi", "map", _, *_]:
            m = daemon.maps.get(command.split(maxsplit=3)[3].rstrip("\n"))
            return json.dumps(m.sectors * SECTOR_BYTES if m else None) + "\n"
        case ["show", "scsi", "identity", dev, instance]:
            return json.dumps(disks.inquire(dev) if _exists(daemon, dev, instance) else (SILENT, "")) + "\n"
        case ["show", "scsi", "capacity", dev, instance]:
            return json.dumps(disks.capacity(dev) if _exists(daemon, dev, instance) else None) + "\n"
        case ["scsi", "rescan" | "offline" | "delete" as action, dev, instance]:
            if _exists(daemon, dev, instance):
                {"rescan": disks.rescan, "offline": disks.take_offline, "delete": disks.delete}[action](dev)
        case ["scsi", "scan"]:
            disks.scan()
        case _:
            return "fail\n"
    daemon.refresh()
    return "ok\n"


def _exists(daemon: SimulatedDaemon, dev: str, instance: str) -> bool:
    current = daemon.scsi.instance(dev)
    return current is not None and str(current) == instance


def _describe_disks(daemon: SimulatedDaemon) -> Iterator[dict[str, object]]:
    in_tables = {path.spec.dev: [f"mpath-{m.wwid}"] for m in daemon.maps.values() for path in m.paths}
    for lun in daemon.scsi.luns:
        for path in lun.paths:
            yield {
                "name": path.dev,
                "address": ":".join(map(str, path.hcil)),
                "target_port": _target_port(path),
                "wwid": lun.wwid,
                "size_bytes": lun.size_bytes if path.size_bytes is None else path.size_bytes,
                "state": path.device_state,
                "holders": in_tables.get(path.dev) or _direct_holders(lun, path),
                "vendor": lun.vendor,
                "product": lun.product,
                "instance": daemon.scsi.instance(path.dev),
            }


def _direct_holders(lun: LunSpec, path: PathSpec) -> list[str]:
    """Return the logical volume that is active on a path device without a map, if there is one."""
    users = lun.users
    return [f"LVM-{users.volume_group}"] if users is not None and users.direct == path.dev and users.volume_group else []


def _target_port(path: PathSpec) -> str:
    """Return the port's names. A file need not give any, and then the SCSI target stands in for them."""
    names = [name for name in (path.target_wwnn, path.target_wwpn, path.portal) if name not in ("", UNDEFINED)]
    return ",".join(names) or "target" + ":".join(map(str, path.hcil[:3]))

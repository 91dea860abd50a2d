"""A synthetic NVMe/TCP subsystem with many namespaces, in the layout of the kernel's sysfs."""

from pathlib import Path

from apply.simulated.tree.writer import Entries, TreeWriter

NQN = "nqn.2001-05.com.example:volumes"
CONTROLLERS = 4
_SUBSYSTEM = "sys/devices/virtual/nvme-subsystem/nvme-subsys0"


def write_subsystem(root: Path, count: int) -> None:
    """Write a healthy subsystem with `count` unused namespaces below a host's root."""
    entries: Entries = {f"{_SUBSYSTEM}/subsysnqn": NQN, "sys/class/nvme-subsystem/nvme-subsys0": root / _SUBSYSTEM}
    for number in range(CONTROLLERS):
        controller = f"sys/devices/virtual/nvme-fabrics/ctl/nvme{number}"
        address = f"traddr=10.0.{number}.10,trsvcid=4420,host_traddr=10.0.{number}.11"
        entries |= {f"{controller}/transport": "tcp", f"{controller}/state": "live", f"{controller}/address": address}
        entries |= {f"{controller}/nvme0c{number}n{nsid}/ana_state": "optimized" for nsid in range(1, count + 1)}
        entries |= dict.fromkeys((f"sys/class/nvme/nvme{number}", f"{_SUBSYSTEM}/nvme{number}"), root / controller)
    for nsid in range(1, count + 1):
        name = f"nvme0n{nsid}"
        attributes = {"nsid": f"{nsid}", "wwid": f"uuid.77777777-0000-4000-8000-{nsid:012}", "size": "2097152", "dev": f"259:{nsid}"}
        entries |= {f"{_SUBSYSTEM}/{name}/{attribute}": value for attribute, value in attributes.items()}
        entries |= {f"{_SUBSYSTEM}/{name}/device": root / _SUBSYSTEM, f"dev/{name}": ""}
        entries |= dict.fromkeys((f"sys/block/{name}", f"sys/class/block/{name}", f"sys/dev/block/259:{nsid}"), root / _SUBSYSTEM / name)
    TreeWriter(root, "subsystem").write(entries)

"""The devices that a LUN has on this host if it is an NVMe namespace without a map."""

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import disks
from apply.host.kernel.nvme_devices import fabric_namespaces, namespace_names
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.multipathd.topology import namespace_wwid
from apply.options.wwid import is_namespace_wwid
from apply.tasks.inspection.controllers import serving_paths


class NamespaceDevices(NamedTuple):
    """The kernel names of the devices, and those that have a working path. A read from any other would wait."""

    names: Sequence[str] = ()
    readable: Sequence[str] = ()


def read_namespace_devices(wwid: str, root: Path, in_map: Collection[str] = ()) -> NamespaceDevices:
    """Return the devices with this WWID, with or without native multipath, except those `in_map`. This call blocks."""
    if not is_namespace_wwid(wwid):
        return NamespaceDevices()
    sysfs = root / "sys"
    wwids = {name: disks.wwid(sysfs, name) for name in namespace_names(sysfs)} | dict(fabric_namespaces(sysfs))
    names = sorted(name for name, own in wwids.items() if namespace_wwid(own) == wwid and name not in in_map)
    subsystems = NvmeSysfs(sysfs).read_subsystems().subsystems if names else ()
    working = {namespace.dev for subsystem in subsystems for namespace in subsystem.namespaces if serving_paths(subsystem, namespace)}
    return NamespaceDevices(names, [name for name in names if name in working])

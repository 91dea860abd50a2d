"""The maps on disks that other storage software provides and expects to open itself."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator

from apply.cells.audit.files import FileFault
from apply.multipathd.topology import Map
from store.codes.precautions import RECONFIGURE
from store.errors import abbreviate_list

_TARGETS = {"iqn.2019-10.io.longhorn:": "Longhorn", "iqn.2016-09.com.openebs.": "OpenEBS"}
"""The beginnings of iSCSI target names. Longhorn's vendor and product prove nothing, because every tgt server reports them."""
_DEVICE_NAMES = {
    "^rbd[0-9]": "Ceph",
    "^drbd[0-9]": "DRBD",
    "^zd[0-9]": "ZFS",
    "^scini": "PowerFlex",
    "^pxd": "Portworx",
    "^emcpower": "PowerPath",
}
_ANY_DEVICE_NAME = re.compile("|".join(_DEVICE_NAMES))


def software_of(dev: str, target: str) -> tuple[str, str] | None:
    """Return the software that provides a path device of this iSCSI target, and the pattern of its device names if it has one."""
    if _ANY_DEVICE_NAME.match(dev):
        return next((software, pattern) for pattern, software in _DEVICE_NAMES.items() if re.match(pattern, dev))
    for prefix, software in _TARGETS.items():
        if target.startswith(prefix):
            return software, ""
    return None


def _owner(mpath: Map) -> tuple[str, str] | None:
    return next(filter(None, (software_of(path.dev, path.target_wwnn) for _, path in mpath.paths())), None)


def claimed_disks(maps: Collection[Map]) -> Iterator[FileFault]:
    """Yield one fault for each software. The suggested rule never excludes another map."""
    by_owner = defaultdict(list)
    for mpath in maps:
        by_owner[_owner(mpath)].append(mpath)
    other_models = {mpath.device for mpath in by_owner[None]}
    for software, pattern in sorted(filter(None, by_owner)):
        claimed = by_owner[software, pattern]
        vendor, product = claimed[0].device
        if pattern:
            rule = f'the line devnode "{pattern}"'
        elif vendor and product and (vendor, product) not in other_models:
            rule = f'a device section with vendor "^{vendor}$" and product "^{product}$"'
        else:
            rule = f'a line such as wwid "^{claimed[0].uuid}$" for each disk'
        names = abbreviate_list(sorted(mpath.name for mpath in claimed), 3)
        cure = (
            f"Stop all that uses these maps. Add {rule} to the blacklist section of /etc/multipath.conf. "
            f"Then {RECONFIGURE}, while all paths are up"
        )
        yield FileFault(software, f"multipathd has created maps on disks of {software}: {names}", cure)

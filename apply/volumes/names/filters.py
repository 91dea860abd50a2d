"""The rule for LVM's filters: a rename must neither hide a physical volume nor expose a hidden one. This module does no I/O.

The node that renames and the node that answers a dry run both use it. Active logical volumes keep working when their group is hidden,
so the loss would show only when a guest starts or the host boots.
"""

import re
from collections.abc import Collection, Iterable, Sequence

from apply.cells.map_names import Content, FilteredDevice, LvmFilters
from apply.volumes.lvm_patterns import Action, action_for
from apply.volumes.names.model import Blocker, Rename

_GENERATED_NAME = "mpathz"
_UUID_LINK = "/dev/disk/by-id/dm-uuid-"
_MAX_DEVICES = 4
"""The number of a LUN's devices that one step lists. It bounds the size of a report, and the next step lists further ones."""
_APPLY = "Then run `pathmesh apply --now` <place:on that node>"


def fixed_actions(filters: LvmFilters, names: Collection[str]) -> dict[str, str]:
    """Return what each filter does with those `names` of a device that no rename changes. Filters that match none are left out."""
    actions = {setting: action_for(patterns, _scanned(filters, names)) for setting, patterns in filters.patterns.items()}
    return {setting: action.value for setting, action in actions.items() if action}


def may_change(filters: LvmFilters, device: FilteredDevice) -> bool:
    """Return whether the device may be a physical volume that some name would hide or expose."""
    is_always_accepted = all(device.fixed.get(setting) == Action.ACCEPT for setting in filters.patterns)
    return device.content != Content.OTHER and (bool(filters.unknown) or not is_always_accepted)


def affected_devices(filters: LvmFilters, rename: Rename, devices: Iterable[FilteredDevice]) -> list[FilteredDevice]:
    """Return the possible physical volumes that the filters would, or might, judge differently. Raises ValueError."""
    affected = []
    for device in devices:
        if not may_change(filters, device):
            continue
        if filters.unknown or _passes(filters, device, device.name) != _passes(filters, device, _next_name(rename, device)):
            affected.append(device)
    return affected


def filter_obstacle(filters: LvmFilters, rename: Rename, devices: Sequence[FilteredDevice]) -> Blocker | None:
    """Return why LVM's filters forbid a rename, or None. `devices` are the map and its partitions. Raises ValueError."""
    affected = sorted(affected_devices(filters, rename, devices), key=lambda device: device.content != Content.VOLUME)
    if not affected:
        return None
    if filters.unknown:
        return Blocker(f"LVM's filters are unknown ({filters.unknown})", f"Correct LVM's settings in /etc/lvm. {_APPLY}")
    first = affected[0]
    is_visible = _passes(filters, first, first.name)
    alike = [device for device in devices if _passes(filters, device, device.name) == is_visible]
    changed = [device for device in affected if device in alike][:_MAX_DEVICES]
    # A rule for all partitions must not change what LVM sees today, such as a group inside a guest's disk.
    partitions = None if len(alike) == len(devices) else [device.partition for device in changed]
    rejecting = set()
    for device in changed:
        rejecting.update(_rejecting(filters, device, _next_name(rename, device) if is_visible else device.name))
    settings = " and ".join(sorted(rejecting))
    place = f"first in {settings} in /etc/lvm/lvm.conf, or in lvmlocal.conf if it is set there"
    accept = _rule(Action.ACCEPT, _lun_expressions(filters, rename, changed, partitions))
    is_certain = first.content == Content.VOLUME
    volume = f"the physical volume on {first.name}" if is_certain else f"a physical volume on {first.name}, if there is one"
    if is_visible:
        return Blocker(f"LVM's {settings} would then hide {volume}", f"Put {accept} {place}. {_APPLY}")
    # One accepted name outweighs a rejected link, so the new names need a rule too.
    new_names = [name for device in changed for name in _names(filters, device, _next_name(rename, device))]
    reject = _rule(Action.REJECT, [*_lun_expressions(filters, rename, changed, partitions), *map(_literal, new_names)])
    step = f"To keep it hidden, put {reject} {place}. If this host is meant to use it, put {accept} there instead. {_APPLY}"
    return Blocker(f"LVM's {settings} would no longer hide {volume}", step)


def _next_name(rename: Rename, device: FilteredDevice) -> str:
    return next_device_name(rename, device.name, device.partition)


def next_device_name(rename: Rename, present: str, partition: int) -> str:
    """Return a device's name after the rename. Unless it is given a delimiter, kpartx inserts `p` only after a digit."""
    name = rename.new or _GENERATED_NAME
    if not partition:
        return name
    suffix = present.removeprefix(rename.old) if present.startswith(rename.old) else f"-part{partition}"
    if suffix == _plain_suffix(rename.old, partition):
        return name + _plain_suffix(name, partition)
    return name + suffix


def _plain_suffix(name: str, partition: int) -> str:
    return f"p{partition}" if name[-1:].isdigit() else str(partition)


def _scanned(filters: LvmFilters, names: Iterable[str]) -> list[str]:
    directories = tuple(f"{directory.rstrip('/')}/" for directory in filters.directories)
    return [name for name in names if name.startswith(directories)]


def _names(filters: LvmFilters, device: FilteredDevice, name: str) -> list[str]:
    return _scanned(filters, (prefix + name for prefix in device.prefixes))


def _passes(filters: LvmFilters, device: FilteredDevice, name: str) -> bool:
    return not _rejecting(filters, device, name)


def _rejecting(filters: LvmFilters, device: FilteredDevice, name: str) -> list[str]:
    """Return the settings that reject the device while it has this name."""
    rejecting = []
    for setting, patterns in filters.patterns.items():
        actions = (device.fixed.get(setting), action_for(patterns, _names(filters, device, name)))
        if Action.REJECT in actions and Action.ACCEPT not in actions:
            rejecting.append(setting)
    return rejecting


def _lun_expressions(filters: LvmFilters, rename: Rename, devices: Sequence[FilteredDevice], partitions: Sequence[int] | None) -> list[str]:
    """Return expressions that match these devices before and after the rename. Without `partitions`, they cover the whole LUN."""
    if not _scanned(filters, [_UUID_LINK]):
        names = [path for device in devices for name in (device.name, _next_name(rename, device)) for path in _names(filters, device, name)]
        return list(map(_literal, names))
    if partitions is None:
        return [f"{_UUID_LINK}(part[0-9]+-)?mpath-{_literal(rename.wwid)}"]
    return [_literal(uuid_link(rename.wwid, partition)) for partition in partitions]


def uuid_link(wwid: str, partition: int) -> str:
    """Return the link of a map, or of one of its partitions, that no rename changes."""
    return f"{_UUID_LINK}part{partition}-mpath-{wwid}" if partition else f"{_UUID_LINK}mpath-{wwid}"


def _literal(text: str) -> str:
    """Return an expression for a text, as it is written between the double quotes of lvm.conf."""
    return re.sub(r"[^\w/:=@-]", lambda match: "." if match[0] in '\\"^]' else f"[{match[0]}]", text)


def _rule(action: Action, expressions: Iterable[str]) -> str:
    return ", ".join(f'"{action}|^{expression}$|"' for expression in dict.fromkeys(expressions))

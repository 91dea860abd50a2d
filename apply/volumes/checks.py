"""Resolution of volume names, and the checks before a storage or a volume is used on a node.

A volume of a storage of maps is a raw device named `<storage>:<WWID>`, at `/dev/disk/by-id/dm-uuid-mpath-<WWID>`. That path always
refers to the map, whatever its alias, and never to a single path.
"""

import os
import re
import stat
from collections.abc import Callable, Collection
from pathlib import Path

from apply.config.expected_portals import is_enabled_on
from apply.config.model import Model, Storage
from apply.host.kernel import disks
from apply.options.wwid import device_path, namespace_path
from apply.volumes.usage import classify_device
from store.codes.storages import DEVICE_MISSING, WRONG_DEVICE
from store.errors import UnavailableError, UsageError
from store.shell import shell_command

_LOGICAL_VOLUME = re.compile(r"(?!\.{1,2}$)[a-zA-Z0-9+_.][a-zA-Z0-9+_.-]{0,126}")
"""lvm(8), \"valid names\"."""


def volumes_of(storage: Storage, model: Model) -> tuple[str, ...]:
    """Return the WWIDs that a storage offers as volumes. They are allow-listed, and in its `wwids` if that option is set."""
    return tuple(wwid for wwid, lun in sorted(model.luns.items()) if lun.enabled and storage.exposes(wwid))


def usable_storage(model: Model, name: str, node: str) -> Storage:
    """Return a storage after checking that it and its bases may be used on a node.

    Raises UsageError `not-found`, `storage-disabled` or `not-on-node`.
    """
    storage = model.storages.get(name)
    if storage is None:
        raise UsageError(f"storage {name[:80]!r} does not exist", code="not-found", hint="Run `pathmesh storage ls` to list the storages")
    if not storage.enabled:
        command = shell_command("pathmesh", "storage", "set", name, "--delete", "disable")
        raise UsageError(f"storage {name} is disabled", code="storage-disabled", hint=f"To enable it, run `{command}`")
    if not is_enabled_on(storage, node):
        on = ", ".join(sorted(storage.nodes or ()))
        raise UsageError(f"storage {name} is not enabled on {node}", code="not-on-node", hint=f"The storage is enabled on {on}")
    if storage.base is not None:
        usable_storage(model, storage.base[0], node)
    return storage


def base_wwid(model: Model, storage: Storage) -> str:
    """Return the WWID of the base LUN of an `lvm` storage. Raises UsageError `no-base` or `broken-base`."""
    if storage.base is None:
        hint = f"Run `{shell_command('pathmesh', 'storage', 'set', storage.id, 'base=STORAGE:WWID')}`"
        raise UsageError(f"storage {storage.id} has no underlying LUN, because its base is not set", code="no-base", hint=hint)
    base, wwid = model.storages[storage.base[0]], storage.base[1]
    if not base.offers_namespaces and wwid not in volumes_of(base, model):
        reason = f"storage {base.id} does not provide it" if wwid in model.luns else "it is not configured"
        raise UsageError(f"base LUN {wwid} of storage {storage.id} cannot be used: {reason}", code="broken-base")
    return wwid


def no_volumes_hint(storage: Storage) -> str:
    """Return the next step for a storage that has neither maps nor logical volumes."""
    if storage.offers_namespaces:
        command = shell_command("pathmesh", "lun", "show", storage.options.get("subsysnqn", ""))
        return f"Its namespaces need no activation. Run `{command}` to list them"
    return f"If its LUNs are multipath maps, run `{shell_command('pathmesh', 'storage', 'set', storage.id, 'multipath=1')}`"


def resolve_volumes(model: Model, storage: Storage, volume: str | None) -> tuple[str, ...]:
    """Resolve a WWID, an alias or `<storage>:<WWID>` to WWIDs. None selects all volumes. Raises UsageError `no-such-volume`."""
    offered = volumes_of(storage, model)
    if volume is None:
        return offered
    wwid = volume.removeprefix(f"{storage.id}:")
    wwid = next((lun.wwid for lun in model.luns.values() if lun.alias == wwid), wwid)
    if wwid not in offered:
        hint = f"Run `{shell_command('pathmesh', 'storage', 'volumes', storage.id)}` to list the volumes"
        raise UsageError(f"storage {storage.id} has no volume {volume[:140]!r}", code="no-such-volume", hint=hint)
    return (wwid,)


def resolve_logical_volumes(storage: Storage, volumes: Collection[str]) -> tuple[str, ...]:
    """Resolve NAME, `<group>/NAME` or `<storage>:NAME` to logical volume names. Raises UsageError `no-such-volume`."""
    names = []
    for volume in volumes:
        name = volume.removeprefix(f"{storage.id}:").removeprefix(f"{storage.options['vgname']}/")
        if not _LOGICAL_VOLUME.fullmatch(name):
            message = f"{volume[:140]!r} is not a valid logical volume name for storage {storage.id}"
            command = shell_command("lvs", storage.options["vgname"])
            raise UsageError(message, code="no-such-volume", hint=f"Run `{command}` to list the logical volumes")
        names.append(name)
    return tuple(dict.fromkeys(names))


def device_number(node: Path) -> str:
    """Return the `major:minor` of a block device node, or an empty string for anything else."""
    try:
        status = node.stat()
    except OSError:
        return ""
    return f"{os.major(status.st_rdev)}:{os.minor(status.st_rdev)}" if stat.S_ISBLK(status.st_mode) else ""


def check_device(wwid: str, root: Path = Path("/"), number_of: Callable[[Path], str] = device_number) -> str:
    """Return the device path of a LUN's map, after verifying that it resolves to exactly that map.

    Raises UnavailableError `device-missing` or `wrong-device`.
    """
    path = device_path(wwid)
    link = root / path.lstrip("/")
    if not link.exists():
        message = f"device {path} does not exist on this node"
        raise UnavailableError(message, code=DEVICE_MISSING)
    node = link.resolve()
    actual = classify_device(number_of(node), root)
    if actual != ("map", wwid):
        description = f"the {actual[0]} of {actual[1]}" if actual[1] else "another device"
        message = f"{path} points to {node.name}, which is {description} and not the map of this LUN"
        raise UnavailableError(message, code=WRONG_DEVICE)
    return path


def check_namespace_device(wwid: str, root: Path = Path("/"), number_of: Callable[[Path], str] = device_number) -> str:
    """Like `check_device`, for a native NVMe namespace. udev's link can outlast the device, whose name another namespace then gets."""
    path = namespace_path(wwid)
    hint = "Run `udevadm settle`, and try again. If the error stays, check udev, which creates the link"
    link = root / path.lstrip("/")
    if not link.exists():
        raise UnavailableError(f"device {path} does not exist on this node", code=DEVICE_MISSING, hint=hint)
    node = link.resolve()
    number = number_of(node)
    name = disks.name_of(root / "sys", number)
    if classify_device(number, root) != ("namespace", wwid) or disks.whole_disk(name) != name:
        raise UnavailableError(f"{path} points to {node.name}, which is not this namespace", code=WRONG_DEVICE, hint=hint)
    return path

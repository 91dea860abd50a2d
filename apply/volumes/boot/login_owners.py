"""The iSCSI logins of the boot firmware, and what the storage pools of libvirt set up by themselves. All calls block."""

import re
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import read_or_empty
from apply.host.kernel.iscsi import SessionDetail, boot_portals, portal_text
from apply.options.portals import DEFAULT_PORT, canonical_portal

_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
_POOL_INTERFACE = "libvirt-iface-"
"""The prefix of the interface record that libvirt creates for a pool with its own initiator name."""


class Pool(NamedTuple):
    """A libvirt pool of the type `iscsi` with autostart. The portal may have a host name."""

    portal: str
    has_initiator: bool


def firmware_portals(root: Path) -> dict[str, set[str]]:
    """Return the portals of the boot firmware by lower-case target. An empty string stands for one that the firmware does not show."""
    portals = defaultdict(set)
    for target, portal in boot_portals(root / "sys"):
        portals[target.lower()].add(portal and canonical_portal(portal))
    return dict(portals)


def libvirt_pools(root: Path) -> dict[str, set[Pool]]:
    """Return the pools by lower-case target. A pool of the type `iscsi-direct` creates no session."""
    pools = defaultdict(set)
    for text in _pools_with_autostart(root, "iscsi"):
        portal = portal_text(_attribute(text, "host", "name"), _attribute(text, "host", "port") or str(DEFAULT_PORT))
        pools[_attribute(text, "device", "path").lower()].add(Pool(portal.lower(), bool(_attribute(text, "iqn", "name"))))
    return dict(pools)


def pool_groups(root: Path) -> set[str]:
    """Return the volume groups that libvirt activates when it starts its pools."""
    return {_content(_content(text, "source"), "name") or _content(text, "name") for text in _pools_with_autostart(root, "logical")}


def pool_mount_points(root: Path) -> set[str]:
    """Return the places at which libvirt mounts a device when it starts its pools."""
    return {_content(_content(text, "target"), "path").rstrip("/") for text in _pools_with_autostart(root, "fs")}


def _pools_with_autostart(root: Path, kind: str) -> list[str]:
    texts = (_COMMENT.sub("", read_or_empty(file)) for file in root.glob("etc/libvirt/storage/autostart/*.xml"))
    return [text for text in texts if _attribute(text, "pool", "type") == kind]


def _content(xml: str, element: str) -> str:
    match = re.search(rf"<{element}>(.*?)</{element}>", xml, re.DOTALL)
    return match[1].strip() if match else ""


def pool_logs_in(pools: Collection[Pool], session: SessionDetail, portals: Collection[str]) -> bool:
    """Return whether a target's pools restore a session if the target has none. `portals` are those of all the target's sessions."""
    if len(pools) != 1:
        return False  # only the pool that starts first logs in
    [pool] = pools
    if pool.has_initiator != session.interface.startswith(_POOL_INTERFACE):
        return False
    has_host_name = not canonical_portal(pool.portal)
    return pool.portal == session.portal.lower() or (has_host_name and len(portals) == 1)


def _attribute(xml: str, element: str, name: str) -> str:
    match = re.search(rf"""<{element}\s[^>]*?\b{name}\s*=\s*["']([^"']*)""", xml)
    return match[1] if match else ""

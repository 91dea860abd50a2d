"""The troubleshooting page of the manual that applies to each problem code."""

import re
from collections.abc import Mapping
from pathlib import Path

from store.codes.cluster import MEMBERSHIP_CODES
from store.codes.entry import Code, CodeGroup
from store.codes.guests import GUEST_CODES
from store.codes.host import APPLY_CODES, DAEMON_CODES
from store.codes.maps import DRIFT_CODES, FLAG_CODES, MAP_CODES, NO_MAP_CODES, UNKNOWN_STATE_CODES
from store.codes.mounts import MOUNT_CODES, POOL_CODES
from store.codes.node_lifecycle import IDENTITY_CODES, JOIN_CODES, STARTUP_CODES
from store.codes.revocation import TRUST_CODES
from store.codes.storages import ISCSI_SESSION_CODES

_INDEX_PAGE = "README"
MANUAL_ROOTS = (Path(__file__).parents[3], Path("/usr/share/doc/pathmesh"))
"""The directories that can contain `docs`: that of a wheel or a source tree, and that of the Debian package."""

_GROUPS_BY_PAGE: Mapping[str, tuple[CodeGroup, ...]] = {
    "paths-down": (MAP_CODES, FLAG_CODES, DRIFT_CODES, ISCSI_SESSION_CODES),
    "lun-missing": (NO_MAP_CODES,),
    "mounted-twice": (MOUNT_CODES, POOL_CODES, GUEST_CODES),
    "change-not-applied": (APPLY_CODES, DAEMON_CODES),
    "node-offline": (UNKNOWN_STATE_CODES, MEMBERSHIP_CODES, STARTUP_CODES, JOIN_CODES),
    "disaster-recovery": (IDENTITY_CODES,),
    "compromised-node": (TRUST_CODES,),
}

CODES_BY_PAGE: Mapping[str, tuple[str, ...]] = {
    "paths-down": ("proxmox-lun-degraded", "proxmox-lun-lost", "proxmox-no-session", "vg-lun-lost", "no-usable-path", "guest-paused"),
    "lun-missing": ("wwid-not-visible", "wwid-blacklisted", "wwid-create-failed", "lun-not-seen", "device-missing", "proxmox-missing"),
    "change-not-applied": (
        "conflicts",
        "conflict-open",
        "config-behind",
        "node-behind",
        "diverged",
        "frozen",
        "map-differs",
        "stale-digest",
    ),
    "node-offline": ("version-mismatch", "clock-skew"),
    "disaster-recovery": ("split", "no-admin", "edits-damaged", "edits-mended", "clone", "database-corrupt", "key-missing"),
    "compromised-node": ("equivocation", "bad-peer"),
}
"""Codes whose page differs from that of their group."""


def troubleshooting_page(code: Code) -> str:
    """Return the path of the page for a code, relative to the repository. Codes without a page of their own get the index."""
    by_code = (page for page, codes in CODES_BY_PAGE.items() if code in codes)
    by_group = (page for page, groups in _GROUPS_BY_PAGE.items() if any(code in group.entries for group in groups))
    return f"docs/troubleshooting/{next(by_code, None) or next(by_group, _INDEX_PAGE)}.md"


def installed_page(page: str) -> str:
    """Return the absolute path of a page, or an empty string if the manual is not installed."""
    return next((str(root / page) for root in MANUAL_ROOTS if (root / page).is_file()), "")


def with_installed_pages(text: str) -> str:
    """Return the text with the absolute path of each page that it mentions."""
    return re.sub(r"\bdocs/[\w/-]{1,128}\.md", lambda match: installed_page(match[0]) or match[0], text)

"""The verdict on a ZFS pool that no program imports on demand.

The pool returns if an import service knows it and starts after the login, or if a storage of Proxmox VE has it. It is not checked if the
login service does not wait for its sessions.
"""

from collections.abc import Sequence

from agent.features.audit.layers.hypervisors import wait_for_logins
from agent.features.audit.layers.model import Layer, not_checked, returns
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import Verdict
from apply.host.kernel.files import read_bytes_or_empty
from apply.host.unit_escapes import escape
from apply.multipathd.topology import sanitize
from store.shell import shell_command

_CACHE = "/etc/zfs/zpool.cache"
_FROM_CACHE, _BY_SCAN = "zfs-import-cache.service", "zfs-import-scan.service"


def import_verdict(boot: NextBoot, name: str, members: Sequence[Layer]) -> Verdict:
    """Return whether a service imports a pool after its members have appeared. This call blocks."""
    cache = read_bytes_or_empty(boot.root / _CACHE.lstrip("/"))
    candidates = [f"zfs-import@{escape(name.encode())}.service"]
    if not cache:  # the condition of the unit
        candidates.append(_BY_SCAN)
    if _encoded(name) in cache:
        candidates.append(_FROM_CACHE)
    started = [unit for unit in candidates if boot.units.starts(unit)]
    if not started:
        settle = f"Enable {_FROM_CACHE}, and run `{shell_command('zpool', 'set', 'cachefile=/etc/zfs/zpool.cache', name)}`"
        return not_checked(
            "no-entry", "no service of ZFS that starts at boot is known to import it", f"If no other host imports it: {settle}"
        )
    for unit in started:
        if boot.unawaited(unit, members):
            continue
        if early := boot.unfinished(unit, members):
            reason = f"{sanitize(early)} does not wait for its logins, so {sanitize(unit)} can run before the disks exist"
            return not_checked("login-not-awaited", reason, wait_for_logins(early, unit))
        return returns(f"{sanitize(unit)} imports it")
    late = boot.unawaited(started[0], members)
    return not_checked("start-order", f"{sanitize(started[0])} does not wait for {late}", "Check that a service imports it after the login")


def _encoded(name: str) -> bytes:
    """Return a pool's name as the cache file has it: a string of XDR (RFC 4506), which begins with its length."""
    return len(name.encode()).to_bytes(4, "big") + name.encode()

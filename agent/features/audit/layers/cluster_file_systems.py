"""The services without which the boot cannot mount a cluster file system. Its entry is not checked unless they all start.

OCFS2 needs `o2cb`, and `ocfs2`, which mounts the entries again once the cluster is online. With another cluster stack it needs
Corosync and the lock manager instead, as GFS2 does. A file system that was made for one host needs none. Debian ships the services of
OCFS2 as init scripts. A lock manager that Pacemaker starts is no evidence, because an entry does not wait for it. systemd does not
order a mount after the lock manager by itself, and the kernel refuses the mount at once without it.
"""

import os
import re
from collections.abc import Iterator

from agent.features.audit.layers.model import any_objection, not_checked
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import RETURNS, Verdict
from apply.host.kernel.files import read_or_empty
from apply.volumes.boot.backing import CLUSTER_FILE_SYSTEMS
from store.shell import shell_command

_DLM = "dlm.service"
_WITH_DLM = ("corosync.service", _DLM)
_WITH_O2CB = ("o2cb.service", "ocfs2.service")
_FOR_ONE_HOST = {"ocfs2": "heartbeat=none", "gfs2": "lockproto=lock_nolock"}
"""The option that such a mount shows. OCFS2 also shows it with another cluster stack."""
_O2CB_SETTINGS = ("/etc/sysconfig/o2cb", "/etc/default/o2cb")
"""In order of precedence."""
_O2CB_SETTING = re.compile(r"""^[ \t]*(?:export[ \t]+)?(O2CB_\w+)=["']?([^\s"';]*)""", re.MULTILINE)
_CLUSTERS = "/etc/ocfs2/cluster.conf"
_CLUSTER_NAME = re.compile(r"^cluster:.*\n(?:(?:[ \t#].*)?\n)*?[ \t]+name[ \t]*=[ \t]*(\S+)", re.MULTILINE)
_OTHERWISE = "If something else starts the cluster and mounts the file system, accept this"


def cluster_service_doubt(boot: NextBoot, mount_unit: str, file_system: str, options: str) -> Verdict | None:
    """Return the verdict on a mount whose cluster services may not start at boot, or None. `options` are those of the running mount."""
    if file_system not in CLUSTER_FILE_SYSTEMS:
        return None
    if file_system not in _FOR_ONE_HOST:
        reason = f"the audit does not know which services {file_system} needs"
        return not_checked("unknown-cluster-services", reason, "Check that they start at boot, before the mount")
    words = options.split(",")
    has_other_stack = any(word.startswith("cluster_stack=") and word != "cluster_stack=o2cb" for word in words)
    if _FOR_ONE_HOST[file_system] in words and not has_other_stack:
        return None
    services = _WITH_DLM if file_system == "gfs2" or has_other_stack else _WITH_O2CB
    of_stack = _order_doubt(boot, mount_unit, file_system) if services is _WITH_DLM else _o2cb_doubt(boot)
    return any_objection(*_doubts(boot, file_system, services), of_stack)


def _doubts(boot: NextBoot, file_system: str, services: tuple[str, ...]) -> Iterator[Verdict]:
    for unit in services:
        if not _starts(boot, unit):
            reason = f"{file_system} needs {unit}, which is not known to start at boot"
            settle = f"Run `{shell_command('systemctl', 'enable', '--', unit)}`, and check that the service starts. {_OTHERWISE}"
            yield not_checked(f"needs-{unit}", reason, settle)


def _order_doubt(boot: NextBoot, mount_unit: str, file_system: str) -> Verdict | None:
    """Return the verdict on a mount that may start before the lock manager. An automount starts only when it is accessed."""
    if boot.units.starts(f"{mount_unit.removesuffix('.mount')}.automount") or boot.waits_for(mount_unit, _DLM):
        return None
    reason = f"{file_system} needs the lock manager, but the mount is not ordered after {_DLM}"
    settle = f"Add the option `x-systemd.requires={_DLM}` to the entry, or `Requires=` and `After=` to its unit"
    return not_checked("before-dlm", reason, f"{settle}, and run `systemctl daemon-reload`")


def _starts(boot: NextBoot, unit: str) -> bool:
    """Return whether the boot starts a unit, or the init script from which systemd makes it (systemd-sysv-generator(8))."""
    if boot.units.exists(unit):
        return boot.service(unit).verdict.result == RETURNS
    name = unit.removesuffix(".service")
    is_linked = any(boot.root.glob(f"etc/rc[234].d/S[0-9][0-9]{name}"))
    return is_linked and os.access(boot.root / "etc/init.d" / name, os.X_OK)


def _o2cb_doubt(boot: NextBoot) -> Verdict | None:
    """Return the verdict on settings with which o2cb starts successfully, but brings no cluster online."""
    existing = (name for name in _O2CB_SETTINGS if (boot.root / name.lstrip("/")).is_file())
    file = next(existing, _O2CB_SETTINGS[-1])
    settings = dict(_O2CB_SETTING.findall(read_or_empty(boot.root / file.lstrip("/"))))
    if settings.get("O2CB_ENABLED") != "true":
        return not_checked("o2cb-off", f"{file} does not enable the cluster of ocfs2", f"Set O2CB_ENABLED=true there. {_OTHERWISE}")
    if settings.get("O2CB_BOOTCLUSTER") not in _CLUSTER_NAME.findall(read_or_empty(boot.root / _CLUSTERS.lstrip("/"))):
        reason = f"O2CB_BOOTCLUSTER in {file} names no cluster of {_CLUSTERS}, so the boot starts none"
        return not_checked("o2cb-no-cluster", reason, f"Set it to the name that `o2cb list-clusters` shows. {_OTHERWISE}")
    return None

"""pathmesh-nvme.service, which connects the entries of `apply.host.nvme_boot_file` at boot, and lets the shutdown finish.

The unit contains its script, `nvme_unit.sh`, so it keeps working after Pathmesh is uninstalled. Its text is the same on all hosts.

| event | action |
|--|--|
| start | Connect each entry without a controller, and set the waiting time of its controllers. |
| stop or restart on a running host | None. |
| shutdown | Set the waiting time to one second, delete the controllers that are not live, and flush all file systems. |

A connect is never killed. The kernel runs one at a time, and a target that hangs holds that lock for a minute, so a signal would only end
the sound connects that wait behind it. Instead, a portal that has hung is skipped for the further subsystems. At the end, a subsystem
without any controller is tried once more.

The kernel knows nothing of a shutdown, and LVM reads the namespaces after the network has stopped. That I/O must fail. A disconnect would
also fail the writes of a service that is still stopping, so live controllers only get a short waiting time. A new waiting time has no
effect on a controller that is already reconnecting, so such a controller is deleted.

The script changes only controllers with the subsystem and the portal of an entry, and none of a subsystem below / or /usr.
"""

from functools import cache
from pathlib import Path

from apply.cells.audit.boot import Start
from apply.host.nvme_boot_file import NVME_BOOT_FILE
from apply.volumes.boot.units import Units

NVME_UNIT = "pathmesh-nvme.service"
NVME_UNIT_FILE = f"/etc/systemd/system/{NVME_UNIT}"
INSTALL_NVME_UNIT = "pathmesh storage install-nvme-unit"
SCRIPT = Path(__file__).with_suffix(".sh")
_STOPPED = {Start.UNKNOWN: "not installed", Start.MASKED: "masked", Start.DISABLED: "disabled"}
_START = "-/bin/sh -c ${SCRIPT} pathmesh-nvme start"
_TEMPLATE = """\
# Installed by `{install}`. This unit needs no other part of Pathmesh, and no package owns it.
[Unit]
Description=Connect the NVMe/TCP controllers in {list}
DefaultDependencies=no
Wants=network-online.target remote-fs-pre.target
After=network-online.target
# The agent must have stopped before the shutdown changes the controllers, or it would undo that.
Before=remote-fs-pre.target shutdown.target pathmesh.service
Conflicts=shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
SyslogIdentifier=pathmesh-nvme
# Never kill a connect. It may only be waiting for the kernel's lock.
TimeoutStartSec=infinity
KillMode=process
ExecStartPre=-modprobe nvme-tcp
ExecStart={start}
# Unlike ExecStop, this also runs if the shutdown interrupts the start.
ExecStopPost=-/bin/sh -c ${{SCRIPT}} pathmesh-nvme stop
Environment="SCRIPT=\\
{script}"

[Install]
WantedBy=multi-user.target
"""


@cache
def nvme_unit_text() -> str:
    """Return the text of the unit. The script is quoted as systemd.syntax(7) describes."""
    lines = []
    for line in SCRIPT.read_text().splitlines():
        if line and not line.lstrip().startswith("#"):
            quoted = line.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
            lines.append(f"{quoted}\\n\\\n")
    return _TEMPLATE.format(install=INSTALL_NVME_UNIT, list=NVME_BOOT_FILE, start=_START, script="".join(lines))


def nvme_unit_state(units: Units) -> str:
    """Return why the boot does not start the unit, as the rest of "the unit is", or an empty string. This call blocks."""
    return _STOPPED.get(units.service(NVME_UNIT).start, "")


def runs_own_script(units: Units) -> bool:
    """Return whether the installed unit reads the list, and no drop-in has replaced its command or its script. This call blocks."""
    scripts = [value for value in units.values(NVME_UNIT, "Service.Environment") if "SCRIPT=" in value]
    return units.values(NVME_UNIT, "Service.ExecStart") == [_START] and bool(scripts) and NVME_BOOT_FILE in scripts[-1]

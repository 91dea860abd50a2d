"""The services of libvirt and Proxmox VE that start guests, and whether a guest starts after its disks exist.

Neither hypervisor waits for a disk. Their units start after the iSCSI login and the mounts, but udev may then still be creating a map
or activating a volume. Every host has that short race, so it counts only if the last boot has lost it.
"""

from collections.abc import Mapping, Sequence

from agent.features.audit.layers.model import Layer, fails, not_checked, returns
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.starters import best_service, cluster_starter
from apply.cells.audit.layers import Verdict
from apply.multipathd.topology import sanitize
from apply.volumes.boot.last_boot import MAX_BOOT_SECONDS
from apply.volumes.boot.nvme_connectors import DAEMONS
from apply.volumes.boot.units import unit_name
from store.shell import shell_command

_LIBVIRT_GUEST = "libvirt guest "
_AUTOSTART_MARK = "run/libvirt/qemu/autostarted"
"""libvirt creates this file once for each boot, directly before it starts the guests."""


def guest_starter(boot: NextBoot, guest: str) -> Layer | None:
    """Return the service that starts a guest at boot. A socket starts no guest.

    The result is None only on a host without systemd that has no trace of the hypervisor, and so cannot run the guest now either.
    """
    if guest.startswith(_LIBVIRT_GUEST):
        names, programs = ["virtqemud.service", "libvirtd.service"], ["virtqemud", "libvirtd"]
        has_run = (boot.root / "run/libvirt").is_dir()
    else:
        names, programs, has_run = ["pve-guests.service"], ["pvesh"], False
    if boot.last.has_systemd or has_run or any(map(boot.units.exists, names)) or any(map(boot.program, programs)):
        return best_service([boot.service(name) for name in names], boot)
    return None


def high_availability(boot: NextBoot, guest: str) -> list[Layer]:
    """Return the service that starts the HA guests of Proxmox VE, while it has this node's watchdog. `onboot` does not apply to them."""
    is_active = not guest.startswith(_LIBVIRT_GUEST) and (boot.root / "run/watchdog-mux.active").exists()
    return [cluster_starter(boot, "pve-ha-lrm.service")] if is_active else []


def start_verdict(boot: NextBoot, guest: str, starter: Layer, disks: Sequence[Layer], numbers: Mapping[str, str]) -> Verdict:
    """Return whether the `starter` finds the disks of a guest. `numbers` has the device number of each disk that exists, by its path."""
    unit = starter.name
    if not boot.units.starts(unit):
        return returns("it is set to start at boot")  # the service's own layer has the fault
    edit = f"Run `{shell_command('systemctl', 'edit', '--', unit)}`, and add"
    if late := boot.unawaited(unit, disks):
        problem = f"{unit} does not wait for {sanitize(late)}, so it can start the guest before its disk exists"
        return fails("start-order", problem, f"{edit} `After={sanitize(late)}` to the section [Unit]")
    if early := boot.unfinished(unit, disks):
        reason = f"{sanitize(early)} does not wait for its logins, so {unit} can start the guest before its disk exists"
        return not_checked("login-not-awaited", reason, wait_for_logins(early, unit))
    if path := _late_at_last_boot(boot, guest, unit, numbers):
        device = unit_name(path, "device")
        reason = f"at the last boot, its disk {sanitize(path)} appeared only after libvirt had begun to start the guests"
        return not_checked("late-at-last-boot", reason, f"{edit} `Wants={device}` and `After={device}` to the section [Unit]")
    return returns("its hypervisor starts it after the units that set up its disks")


def wait_for_logins(login_unit: str, user: str) -> str:
    """Return how to make the unit `user` start after the logins. The change has no effect before the next boot."""
    if login_unit in DAEMONS:
        edit = shell_command("systemctl", "edit", "--", user)
        return f"Run `{edit}`, and add Wants= and After= for the device unit of each disk. Or accept this if the disks appear in time"
    edit = shell_command("systemctl", "edit", "--full", "--", login_unit)
    return f"Run `{edit}`, and remove the option -W from its commands. The boot then also waits for a portal that does not answer"


def _late_at_last_boot(boot: NextBoot, guest: str, unit: str, numbers: Mapping[str, str]) -> str:
    """Return a disk that the last boot created too late for a guest of libvirt, unless the `unit` now waits for it."""
    mark, link = boot.root / _AUTOSTART_MARK, f"/etc/libvirt/qemu/autostart/{guest.removeprefix(_LIBVIRT_GUEST)}.xml"
    if not guest.startswith(_LIBVIRT_GUEST) or not mark.exists() or boot.last.changed([link]):
        return ""
    started = mark.stat().st_mtime - boot.last.started
    for path, number in numbers.items():
        is_late = 0 < started < (boot.appeared_at(number) or 0) <= MAX_BOOT_SECONDS
        if is_late and not boot.waits_for_device(unit, path):
            return path
    return ""

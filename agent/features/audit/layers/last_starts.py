"""The doubts that the last start of a unit leaves. Only a success of systemd is evidence, and a repair by hand is none.

| systemd's record | result |
|--|--|
| its last start succeeded, at the boot or later | no doubt |
| its last start failed | a doubt, except about the sessions and addresses that came up during that start |
| it never started the unit, although the boot had the same files or waited in vain for its device | a doubt |
| it never started the unit, which is newer than the boot | no doubt, because the files are the evidence |

The times come from `systemctl show`, and survive `reset-failed` and a reload. A failure of a required unit, such as fsck, counts too.
After a failed start, a session or an address whose files are newer than the boot passes if the service brought up any other.

systemd keeps only the latest time of each kind. After an unmount and a mount by hand, a mount that had failed therefore has the same
record as one that had worked. The target that requires it then tells them apart. With `nofail`, no target does, which is a blind spot.
"""

import re
from collections.abc import Iterable

from agent.features.audit.layers.model import any_objection, not_checked, unreadable
from apply.cells.audit.layers import Verdict
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import CRYPTTAB, FSTAB
from apply.volumes.boot.last_boot import LastBoot
from apply.volumes.boot.logins import logs_in
from apply.volumes.boot.tools import host_path
from apply.volumes.boot.unit_runs import MOUNT_TARGETS, Run, device_of
from apply.volumes.boot.units import Units
from store.shell import shell_command

REBOOT_OR_ACCEPT = "reboot once while the host is empty, or accept this result"
_SETTLE_BOOT = f"Correct the cause that `journalctl --boot --priority warning` shows. Then {REBOOT_OR_ACCEPT}"
_FAILED = "failed-at-last-boot"
_UDEV_SECONDS = 5
"""The time that udev may need to see a disk after its login has ended."""
_REFUSAL_SECONDS = 2
"""A mount that has ended so soon after a start that followed the boot has failed. One that has ended later was unmounted."""
_BEGIN_SECONDS = 2
"""A unit leaves the inactive state as soon as systemd starts it. If it has done so later, somebody has mounted it by hand."""
_SAFE_TIMEOUT = 30
"""A timeout of fewer seconds needs evidence."""
_START_TIMEOUTS = (
    "Mount.TimeoutSec",
    "Swap.TimeoutSec",
    "Service.TimeoutSec",
    "Service.TimeoutStartSec",
    "Unit.JobTimeoutSec",
    "Unit.JobRunningTimeoutSec",
)
_SECONDS = {"us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
"""The units of systemd.time(7), by their beginnings."""


class LastStarts:
    """The starts in the running boot of one host. All methods block."""

    def __init__(self, last: LastBoot, units: Units) -> None:
        self._last = last
        self._units = units

    def doubt(self, unit: str, code: str = "", *, may_fail_in_part: bool = False) -> Verdict | None:
        """Return the verdict on a unit that systemd has not brought up, or None. With `may_fail_in_part`, the caller judges a failure."""
        if self._last.unread_runs:
            return unreadable(sanitize(self._last.unread_runs), code=code)
        if self.has_failed(unit):
            if may_fail_in_part:
                return None
            return self._failed_requirement(unit, code) or self.failure(unit, "nothing shows that the next one succeeds", code)
        run = self._run(unit)
        if run is None:
            return None
        if run.tried:
            return self._overwritten_start_doubt(unit, run, code)
        if self._last.includes(run.activated) and not self._has_waited_in_vain(unit):  # the initramfs may have set it up
            return None
        if verdict := self._failed_requirement(unit, code):
            return verdict
        if self._was_due(unit):
            reason = f"the last boot did not start {sanitize(unit)}, and systemd has not done so since"
            return not_checked(_FAILED, reason, _SETTLE_BOOT, code)
        return None

    def _failed_requirement(self, unit: str, code: str) -> Verdict | None:
        required = next(filter(self.has_failed, self._units.required_by(unit)), "")
        return self.failure(required, f"{sanitize(unit)} requires it", code) if required else None

    def _overwritten_start_doubt(self, unit: str, run: Run, code: str) -> Verdict | None:
        """Return the verdict on a mount whose start at the boot has left no record, if the boot did not reach a target that requires it."""
        last, units = self._last, self._units
        is_overwritten = last.includes(run.tried) and run.began > run.tried + _BEGIN_SECONDS
        if not is_overwritten or "nofail" in units.value(unit, "Mount.Options").split(","):
            return None
        for name in units.generated_parents(unit):
            target = self._run(name) if name in MOUNT_TARGETS else None
            if target is None or target.ended > run.tried:  # a restart has overwritten its record too
                continue
            if target.activated < run.tried or not last.includes(target.activated):  # the initramfs has such targets too
                reason = f"the last boot did not reach {name}, which requires {sanitize(unit)}, and systemd has not mounted that since"
                return not_checked(_FAILED, reason, _SETTLE_BOOT, code)
        return None

    def failure(self, unit: str, consequence: str, code: str = "") -> Verdict:
        """Return the verdict on a layer that the failed start of a unit leaves without evidence.

        Only a login service is safe to start on a running host. Another unit could check a mounted file system or change an interface.
        """
        then = REBOOT_OR_ACCEPT
        if logs_in(self._units, unit, "automatic") and self.has_failed(unit):
            then = f"run `{shell_command('systemctl', 'start', '--', unit)}`, which logs in to all automatic records. Or {then}"
        settle = f"Correct the cause that `{shell_command('journalctl', '--boot', f'--unit={unit}')}` shows. Then {then}"
        return not_checked(_FAILED, f"the last start of {sanitize(unit)} failed, and {consequence}", settle, code)

    def has_failed(self, unit: str) -> bool:
        """Return whether systemd's last start of a unit has failed, even if an admin has reset that state or has done its work."""
        run = self._run(unit)
        if run is None or not run.tried:
            return False
        if run.began < run.tried:  # systemd has skipped or refused it
            return run.state == "failed"
        if not unit.endswith(".service"):
            return run.activated < run.tried or self._has_ended_at_once(run)
        has_stopped = run.state in ("inactive", "failed")
        if not has_stopped or (run.activated >= run.tried and not self._has_ended_at_once(run)):
            return False
        return run.state == "failed" or not self._has_done_its_work(unit, run)

    def exit_status(self, unit: str) -> int:
        """Return the status of a service's last command, which the unit may ignore. It is 0 if that is unknown."""
        return (self._run(unit) or Run()).main_status

    def succeeded_at_boot(self, unit: str) -> bool:
        """Return whether systemd has started a unit during the boot, and nobody has started or mounted it since."""
        run = self._run(unit) or Run()
        return self._last.includes(run.tried) and run.tried <= run.began and self._last.includes(run.began) and not self.has_failed(unit)

    def has_succeeded(self, unit: str) -> bool:
        """Return whether systemd has started a unit with success, at the boot or later, and nobody has mounted it by hand since."""
        run = self._run(unit) or Run()
        return bool(run.tried) and 0 <= run.began - run.tried <= _BEGIN_SECONDS and not self.has_failed(unit)

    def brought_up(self, unit: str, times: Iterable[float | None], *, or_earlier: bool = False) -> bool:
        """Return whether one of these uptimes is in the last start of a service, or in the boot if that start came later.

        With `or_earlier`, the part of the boot before the service counts too, in which the initramfs may have done its work.
        """
        run = self._run(unit) or Run()
        if not run.tried:
            return False
        counts_earlier = or_earlier or not self._last.includes(run.tried)
        for time in filter(None, times):
            if run.tried <= time <= max(run.ended, run.activated) + _UDEV_SECONDS:
                return True
            if counts_earlier and 0 < time < run.tried and self._last.includes(time):
                return True
        return False

    def timeout_doubt(self, unit: str) -> Verdict | None:
        """Return the verdict on a unit that may have too little time to find its device or to start, or None."""
        return any_objection(self._device_timeout_doubt(unit), self._start_timeout_doubt(unit))

    def short_timeout(self, unit: str) -> float:
        """Return the seconds that a unit has for its start if that limit needs evidence, and otherwise 0."""
        limits = (_seconds(self._units.value(unit, setting)) for setting in _START_TIMEOUTS)
        return min((seconds for seconds in limits if 0 < seconds < _SAFE_TIMEOUT), default=0)

    def _start_timeout_doubt(self, unit: str) -> Verdict | None:
        seconds, run = self.short_timeout(unit), self._run(unit) or Run()
        if not seconds or (run.tried and 0 <= run.activated - run.tried <= seconds):
            return None
        reason = f"systemd allows only {seconds:g} s for its start, and no start has shown that this is enough"
        settle = f"Raise x-systemd.mount-timeout or the unit's timeout to {_SAFE_TIMEOUT} s, or {REBOOT_OR_ACCEPT}"
        return not_checked("short-start-timeout", reason, settle)

    def _device_timeout_doubt(self, unit: str) -> Verdict | None:
        """Return the verdict on a wait for a device that was too short for the last boot, or is brief and was not met by it."""
        device = device_of(self._units, unit)
        seconds = _seconds(self._units.value(device, "Unit.JobRunningTimeoutSec")) if device else 0
        if not seconds or self.has_automount(unit):
            return None
        wait = self._run(device) or Run()
        needed = wait.activated - wait.tried
        if self._last.includes(wait.tried) and 0 <= needed <= seconds:
            return None
        came_too_late = self._last.includes(wait.tried) and self._last.includes(wait.activated) and needed > seconds
        if seconds >= _SAFE_TIMEOUT and not came_too_late:
            return None
        did_not_wait = not wait.tried and self._last.includes(wait.activated)
        if self.succeeded_at_boot(unit) and (did_not_wait or not self._last.changed(self.files(unit) + self.files(device))):
            return None
        if came_too_late:
            reason = f"the boot waits only {seconds:g} s for its device, which needed {needed:.1f} s at the last boot"
            enough = max(_SAFE_TIMEOUT, round(2 * needed))
            return not_checked("missed-timeout", reason, f"Raise x-systemd.device-timeout to {enough} s. Then {REBOOT_OR_ACCEPT}")
        reason = f"the boot waits only {seconds:g} s for its device, and the last boot has not shown that this is enough"
        return not_checked("short-timeout", reason, f"Raise x-systemd.device-timeout to {_SAFE_TIMEOUT} s, or {REBOOT_OR_ACCEPT}")

    def files(self, unit: str) -> list[str]:
        """Return the paths of the host's files that define a unit."""
        files = [host_path(self._last.root, file) for file in self._units.files(unit)]
        if self._units.is_generated(unit) and not unit.endswith(".device"):
            files.append(CRYPTTAB if unit.startswith("systemd-cryptsetup@") else FSTAB)
        return files

    def _run(self, unit: str) -> Run | None:
        return self._last.runs.get(self._units.own_name(unit))

    def _has_ended_at_once(self, run: Run) -> bool:
        return run.tried <= run.ended <= max(self._last.seconds, run.tried + _REFUSAL_SECONDS)

    def _has_done_its_work(self, unit: str, run: Run) -> bool:
        """Return whether an inactive service has run its command with success. After `reset-failed`, a failed one is inactive too."""
        units = self._units
        remains = units.value(unit, "Service.RemainAfterExit").lower() in ("1", "yes", "true", "on")
        if run.main_began < run.tried or (remains and run.activated < run.tried):
            return False
        ignores_status = units.value(unit, "Service.ExecStart").startswith("-")
        return ignores_status or str(run.main_status) in {"0", *units.words(unit, "Service.SuccessExitStatus")}

    def _was_due(self, unit: str) -> bool:
        """Return whether the last boot should have started a unit."""
        last, units = self._last, self._units
        if not last.seconds or not units.starts(unit) or self.has_automount(unit):
            return False
        if self._has_waited_in_vain(unit):
            return True  # this holds even if another line of the table has changed
        names = (unit, *units.generated_parents(unit))
        links = [host_path(last.root, link) for name in names for link in last.root.glob(f"etc/systemd/system/*/{name}")]
        return not last.changed([*self.files(unit), *links])

    def _has_waited_in_vain(self, unit: str) -> bool:
        """Return whether systemd may have given up on a unit's device. The timeout that applied then is not known.

        The device can still appear before the boot ends, because the boot waits for other units too.
        """
        wait = self._last.runs.get(device_of(self._units, unit), Run())
        if self._last.includes(wait.tried) and not self._last.includes(wait.activated):
            return True
        return bool(wait.tried) and wait.activated - wait.tried > _SAFE_TIMEOUT

    def has_automount(self, unit: str) -> bool:
        """Return whether the first access starts a mount, rather than the boot."""
        return unit.endswith(".mount") and self._units.starts(f"{unit.removesuffix('.mount')}.automount")


def _seconds(span: str) -> float:
    """Return the length of a time span such as `1min 30s`. It is 0 for no limit."""
    parts = re.findall(r"([0-9]*\.?[0-9]+)\s*(us|ms|[a-z]?)[a-z]*", span)
    return sum(float(number) * _SECONDS.get(unit, 1) for number, unit in parts)

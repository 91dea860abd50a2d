"""The verdicts on the options of a mount's entry: those that its file system may refuse, and `ro` on a mount that is writable now.

The audit never mounts anything. An option is proven if it is generic or in `apply/volumes/boot/mount_options.py`, if the running mount
shows it, or if systemd has mounted the entry since its file changed. After an edit, that start must follow systemd's last reload.

The agent's sandbox makes every mount read-only, so only the flag of the whole file system shows whether the host can write.
"""

import re
from collections.abc import Collection
from urllib.parse import quote

from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT
from agent.features.audit.layers.model import fails, not_checked
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import Verdict
from apply.host.kernel.mounts import Mount
from apply.host.kernel.system import ext4_lacks_journal
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import INITRAMFS_MOUNTS
from apply.volumes.boot.mount_options import is_bind, is_read_only, unproven_options
from apply.volumes.boot.units import unit_name

ENDS_IN_EMERGENCY = "the boot ends in emergency mode, before it starts any storage"


class EntryOptions:
    """The options of one host's mount units. `mounts` are its current mounts. All methods block."""

    def __init__(self, boot: NextBoot, mounts: Collection[Mount]) -> None:
        self._boot = boot
        self._mounts = mounts

    def of(self, unit: str) -> str:
        """Return the options of a unit as they are written."""
        return self._boot.units.value(unit, "Mount.Options")

    def stops_boot(self, unit: str) -> bool:
        """Return whether the boot ends in emergency mode if this entry of fstab cannot be mounted."""
        is_optional = not {"nofail", "x-systemd.wanted-by=local-fs.target"}.isdisjoint(self.of(unit).split(","))
        return not is_optional and "local-fs.target" in self._boot.units.generated_parents(unit) and self._boot.has_udev

    def doubt(self, unit: str, kind: str, mount: Mount | None, kernel: str) -> Verdict | None:
        """Return the verdict on an entry on a LUN with an option that its file system may refuse."""
        names = self._unproven(unit, kind, mount, kernel)
        if not names:
            return None
        reason = (
            f"its entry has the option {' and the option '.join(names)}, which the running mount does not show, "
            "and systemd is not known to have mounted it since the entry's file last changed"
        )
        settle = f"Correct or remove the option. If it is right, {REBOOT_OR_ACCEPT}"
        if self._boot.starts.has_automount(unit):
            settle += ". After a reboot, open its directory once, because only an access mounts it"
        return not_checked(_faults(names), reason, settle)

    def local_doubt(self, unit: str, kind: str) -> Verdict | None:
        """Return the verdict on an entry that is neither mounted nor on a LUN, if one of its options may stop the boot."""
        names = self._unproven(unit, kind, None, "") if self.stops_boot(unit) else []
        if not names:
            return None
        reason = f"it is not mounted, and if its file system refuses the option {' or the option '.join(names)}, {ENDS_IN_EMERGENCY}"
        settle = "Correct or remove the option in /etc/fstab. If it is right, mount the entry, or add `nofail` to it"
        return not_checked(_faults(names), reason, settle)

    def read_only_obstacle(self, unit: str, mount: Mount | None) -> Verdict | None:
        """Return the verdict on a mount that is writable now, and that the boot would make read-only."""
        options = self.of(unit)
        if mount is None or is_read_only(mount.options) or not is_read_only(options):
            return None
        if is_bind(options) or self._boot.starts.has_automount(unit):
            return None
        if any(other.number == mount.number and self._may_make_writable(other) for other in self._mounts):
            return None
        problem = "it is writable now, but its entry has the option ro, so the boot mounts it read-only"
        cure = "Remove `ro` from the entry, and run `systemctl daemon-reload`. If it is meant to be read-only, accept this warning"
        return fails("read-only", problem, cure)

    def _may_make_writable(self, mount: Mount) -> bool:
        """Return whether a mount can be the reason why its file system is writable. A bind mount cannot."""
        if mount.where in INITRAMFS_MOUNTS:
            return True
        options = self.of(unit_name(mount.where, "mount"))
        is_bound_directory = mount.inside != "/" and mount.kind != "btrfs"
        return not (is_bound_directory or is_bind(options) or is_read_only(options))

    def _unproven(self, unit: str, kind: str, mount: Mount | None, kernel: str) -> list[str]:
        """Return the options without evidence. Their values are left out, because a value can be a secret."""
        has_journal = not kernel or not ext4_lacks_journal(self._boot.root, kernel)
        shown = f'{mount.options},X-mount.subdir="{mount.inside}"' if mount else ""
        options = unproven_options(self.of(unit), kind, shown, has_journal=has_journal)
        if not options or self._boot.has_mounted_as_written(unit):
            return []
        return [sanitize(re.sub("=.*", "=…", option)) for option in options]


def _faults(names: Collection[str]) -> str:
    """Return a token for each option, so that an admin vouches only for these options."""
    return " ".join(f"option-{quote(name.partition('=')[0])}" for name in names)

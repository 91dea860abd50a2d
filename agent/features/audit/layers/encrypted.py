"""The layer of an encrypted volume, according to the unit that systemd's generator makes of its line in crypttab.

The volume returns if the boot starts that unit, and the key file has not been written since the volume was opened. No key is tested, so a
key that was changed in the header is a blind spot.
"""

import shlex
from typing import NamedTuple

from agent.features.audit.layers.last_starts import REBOOT_OR_ACCEPT
from agent.features.audit.layers.model import any_objection, fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import Verdict
from apply.host.kernel.files import read_or_empty
from apply.host.unit_escapes import escape
from apply.volumes.boot.entries import CRYPTTAB
from apply.volumes.boot.generators import GENERATORS, generator_of, mounts_key_device
from apply.volumes.inventory.model import BlockDevice
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG
from store.shell import shell_command

_OTHER_MODES = frozenset({"plain", "swap", "tmp", "tcrypt", "bitlk"})
_KEY_DIRECTORY = "/etc/cryptsetup-keys.d"
_CHECK_KEY = "Check that the volume opens without a person"


class Opening(NamedTuple):
    """The verdict on an encrypted volume, the name by which its unit finds the device below it, and that unit if the boot starts it."""

    verdict: Verdict
    source: str = ""
    unit: str = ""


def opening_of(boot: NextBoot, device: BlockDevice) -> Opening:
    """Return how the next boot opens a volume. This call blocks."""
    units, unit = boot.units, f"systemd-cryptsetup@{escape(device.name.encode())}.service"
    if not units.exists(unit):
        return Opening(_without_unit(boot, device))
    if units.is_masked(unit):
        return Opening(fails("masked", f"{unit} is masked", f"Run `{shell_command('systemctl', 'unmask', '--', unit)}`"))
    try:
        _, _, _, source, key, options = shlex.split(units.value(unit, "Service.ExecStart"))
    except ValueError:
        return Opening(not_checked("own-command", f"{unit} has a command of its own", _CHECK_KEY))
    if not units.starts(unit):
        cure = f"Remove `noauto` from its line. With `_netdev`, run `{shell_command('systemctl', 'enable', 'remote-cryptsetup.target')}`"
        return Opening(fails("not-started", f"nothing starts {unit} at boot", cure), source)
    named = dict(option.partition("=")[::2] for option in options.split(","))
    of_files = (boot.unit_obstacle(unit), _key_obstacle(boot, device, key, named))
    verdict = any_objection(*of_files, boot.starts.doubt(unit), boot.starts.timeout_doubt(unit))
    return Opening(verdict or returns("the boot starts the unit of its line in crypttab, and its key file is unchanged"), source, unit)


def _without_unit(boot: NextBoot, device: BlockDevice) -> Verdict:
    if reason := boot.unread_tables.get(CRYPTTAB):
        return unreadable(reason)
    lines = [line for line in read_or_empty(boot.root / CRYPTTAB.lstrip("/")).splitlines() if line.split()[:1] == [device.name]]
    if not lines:
        cure = "Add the volume to /etc/crypttab, with `_netdev` if it is on iSCSI. If you open it by hand, accept this warning"
        return fails("no-entry", "it has no line in /etc/crypttab", cure, MOUNT_SOURCE_WRONG)
    if generator_of(boot.root, CRYPTTAB) is None:
        cure = "Install or unmask it. On Debian 13, its package is systemd-cryptsetup"
        return fails("generator-missing", f"the boot ignores /etc/crypttab, because {GENERATORS[CRYPTTAB]} is missing", cure)
    if mounts_key_device(lines[0]):
        return not_checked("key-device", "its key or its header is on another device", _CHECK_KEY)
    return fails("invalid-entry", "systemd makes no unit of its line in /etc/crypttab", "Correct the line")


def _key_obstacle(boot: NextBoot, device: BlockDevice, key: str, options: dict[str, str]) -> Verdict | None:
    """Return the verdict on a volume whose key may not open it. The key is never read."""
    if device.uuid.startswith("CRYPT-LUKS") and (modes := _OTHER_MODES.intersection(options)):
        return fails("wrong-mode", f"it is a LUKS volume, but its line in /etc/crypttab has the option {min(modes)}", "Remove that option")
    if "keyscript" in options:
        return not_checked("keyscript", "its line in /etc/crypttab has the option keyscript, which systemd ignores", _CHECK_KEY)
    if key in ("", "-", "none"):
        key = f"{_KEY_DIRECTORY}/{device.name}.key"
        if not (boot.root / key.lstrip("/")).exists():
            if boot.came_up(device.number, [CRYPTTAB]) and any(option.startswith("tpm2-") for option in options):
                return None
            return not_checked("passphrase", "it has no key file, so it needs a passphrase or a token", _CHECK_KEY)
    for path in filter(None, (key, options.get("header"))):
        file = boot.root / path.lstrip("/")
        if path.startswith(("/run/", "/tmp/", "/dev/shm/")) or not path.startswith("/"):
            return not_checked(
                "volatile-file", f"its file {path} does not survive a reboot", "Check that an enabled service creates it in time"
            )
        if not file.exists():
            return fails(
                "file-missing", f"its file {path} does not exist", "Restore the file before you reboot, while the volume is still open"
            )
        opened = boot.appeared_at(device.number)
        if file.is_file() and opened and file.stat().st_ctime > boot.last.started + opened + 1:
            test = shell_command("cryptsetup", "open", "--test-passphrase", "--key-file", key, "DEVICE")
            return not_checked(
                "key-changed",
                f"its file {path} was written after the volume had been opened",
                f"Test it with `{test}`. Then {REBOOT_OR_ACCEPT}",
            )
    return None

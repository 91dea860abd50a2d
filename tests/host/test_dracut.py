"""A host that boots from a LUN with dracut's image: the audit's verdict on a current and a stale image, beside a real reboot."""

import pytest

from scripts.hostlab import dracut
from scripts.hostlab.booting import disk
from scripts.hostlab.errors import LabError
from scripts.hostlab.node import WWIDS
from scripts.hostlab.san import lun
from store.codes.entry import Effect
from tests.agent.features.audit.reports import BY_CODE
from tests.host.requirements import skip_or_fail

ROOT = lun(255)
GRUB = "/boot/grub/grub.cfg"
DEFAULTS = "defaults {\n\tfind_multipaths strict\n}\n"
"""dracut starts multipathd only if /etc/multipath.conf exists."""


@pytest.fixture
def release():
    return dracut.RELEASE


def with_alias(alias):
    return f'{DEFAULTS}multipaths {{\n\tmultipath {{\n\t\twwid "{ROOT}"\n\t\talias "{alias}"\n\t}}\n}}\n'


def audit(node):
    """Return the answer for a reboot, and the number of warnings about the initramfs. Each cure must name dracut.

    The best answer is `cannot-tell`, because the audit cannot know that the image sets up the lab's adapter. Nothing else may be open.
    """
    report = node.run("audit", "--local", "-o", "json", check=False, seconds=180).json()
    checks = {check["code"]: check for check in report["checks"] if BY_CODE[check["code"]].reboot is Effect.NEEDED}
    own = checks.pop("initramfs-not-ready")
    others = [item for check in checks.values() for item in (*check["warnings"], *check["not_checked"])]
    assert len(others) == 1 and "adapter tcm_loopback" in others[0]["reason"], others
    assert own["examined"] == 1 and all("`dracut --force /boot/initrd.img-" in warning["cure"] for warning in own["warnings"]), own
    return report["answers"]["reboot"]["answer"], len(own["warnings"])


def set_root(guest, name):
    guest.write(GRUB, f"linux /vmlinuz root=/dev/mapper/{name} ro\n")


def boots(guest, name):
    """Reboot, and return whether the image has found the root device. Any other failure is an error."""
    earlier = len(guest.console())
    try:
        dracut.boot(guest, f"/dev/mapper/{name}")
    except LabError:
        console = guest.console()[earlier:]
        assert f"/dev/mapper/{name} does not exist" in console, console[-3000:]
        return False
    assert guest.run("findmnt -n -o SOURCE /").out == f"/dev/mapper/{name}\n"
    return True


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("file", "systemd"), [("/etc/multipath/conf.d/local.conf", True), ("/etc/multipath.conf", False)], ids=["drop-in", "main"]
)
def test_the_verdict_on_an_image_matches_the_reboot(guests, file, systemd):
    skip_or_fail(disk.why_not(dracut.RELEASE))
    with guests("n1") as [n1]:
        guest = n1.guest
        dracut.install(guest)
        guest.write("/etc/multipath.conf", DEFAULTS)
        guest.write(file, with_alias("system"))
        guest.write(WWIDS, f"/{ROOT}/\n")
        set_root(guest, "system")
        dracut.rebuild(guest, systemd=systemd)
        assert boots(guest, "system")

        assert audit(n1) == ("cannot-tell", 0), "a current image"
        guest.write(WWIDS, f"/{ROOT}/\n/{lun(1)}/\n")
        assert audit(n1) == ("cannot-tell", 1), "a change that the boot does not need"
        assert boots(guest, "system")

        guest.write(file, with_alias("renamed"))
        n1.reconfigure()
        set_root(guest, "renamed")
        assert audit(n1) == ("no", 2), "the image has the old name"
        assert not boots(guest, "renamed")

        assert boots(guest, "system")
        set_root(guest, "system")
        dracut.rebuild(guest, systemd=systemd)
        assert audit(n1) == ("no", 1), "the boot loader has the old name"
        set_root(guest, "renamed")
        assert audit(n1) == ("cannot-tell", 0), "both have the new name"
        assert not boots(guest, "system")
        assert boots(guest, "renamed")

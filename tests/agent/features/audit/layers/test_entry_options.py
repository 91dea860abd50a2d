"""Entries of fstab that the boot would mount read-only, or that would stop the boot."""

import pytest

from tests.agent.features.audit.layers.layer_host import FSTAB_LINE

pytestmark = pytest.mark.anyio

READ_ONLY = FSTAB_LINE.replace("_netdev", "ro,_netdev")
SECOND = "/dev/mapper/data /srv/more auto _netdev"
BOUND = "/srv/data /srv/more none bind,_netdev"


def mounted(place="/srv/data", flag="rw", inside="/", kind="ext4"):
    """Return a line of the mount table as the agent's sandbox shows it."""
    return f"1 1 253:0 {inside} {place} ro - {kind} /dev/dm-0 {flag}"


ENTRIES = {
    "writable": ([READ_ONLY], [mounted()], 1),
    "read-only": ([READ_ONLY], [mounted(flag="ro")], 0),
    "not mounted": ([READ_ONLY], [], 0),
    "a later rw": ([READ_ONLY.replace("ro,", "ro,rw,errors=remount-ro,")], [mounted()], 0),
    "automount": ([READ_ONLY.replace("ro,", "ro,x-systemd.automount,")], [mounted()], 0),
    "root": ([READ_ONLY.replace("/srv/data", "/"), f"{SECOND},ro"], [mounted("/"), mounted("/srv/more")], 0),
    "read-only bind": ([READ_ONLY, f"{BOUND},ro"], [mounted(), mounted("/srv/more")], 1),
    "writable bind": ([READ_ONLY, BOUND], [mounted(), mounted("/srv/more")], 1),
    "bound by a container": ([READ_ONLY], [mounted(), mounted("/run/volume", inside="/a")], 1),
    "subvolumes": ([READ_ONLY, SECOND], [mounted(kind="btrfs"), mounted("/srv/more", inside="/@a", kind="btrfs")], 0),
    "another file system": ([READ_ONLY], [mounted(), "2 1 0:9 / /tmp rw - tmpfs tmpfs rw"], 1),
}


@pytest.mark.parametrize(("entries", "mounts", "count"), ENTRIES.values(), ids=ENTRIES)
async def test_a_writable_mount_must_return_writable(host, entries, mounts, count):
    host.change({"etc/fstab": "\n".join(entries), "proc/self/mountinfo": "\n".join(mounts)})
    reasons = await host.reasons()
    assert reasons.count("mount! it is writable now") == count and bool(reasons) == bool(count)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (READ_ONLY, "mount!"),
        (f"{FSTAB_LINE}\ntmpfs /scratch tmpfs defualts", "mount?"),
        (f"{FSTAB_LINE}\n/dev/sdz1 /scratch ext4 nofial", "mount?"),
    ],
)
async def test_the_strict_audit_does_not_pass(host, line, expected):
    host.change({"etc/fstab": line})
    assert await host.faults() == expected


async def test_local_entries_that_are_usual_mounted_or_optional_pass(host):
    optional = ("nofail", "noauto", "x-systemd.automount", "x-systemd.wanted-by=local-fs.target", "_netdev")
    lines = [
        FSTAB_LINE,
        *(f"/dev/sdz1 /optional{number} ext4 noatme,{option}" for number, option in enumerate(optional)),
        "/dev/sdz1 /mounted ext4 noatme",
        "/dev/sdz1 /usual ext4 noatime,errors=remount-ro",
        "/dev/sdz1 none swap sw,unusual",
        "tmpfs /scratch tmpfs size=2G,mode=1777,nosuid",
        "/var/a /bound none bind,unusual",
        "server:/export /remote nfs vers=4",
    ]
    host.mount({"/srv/data": "dm-0", "/mounted": "sdz1"})
    host.change({"etc/fstab": "\n".join(lines)})
    assert await host.reasons() == ""

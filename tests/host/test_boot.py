"""Hosts that boot from a LUN: the map names available when the root is mounted, before and after Pathmesh manages names."""

from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import RELEASES, image
from scripts.hostlab.manual_hosts import install_stand_ins, run_as_typed
from scripts.hostlab.node import WWIDS, Node, begin, wait_in_sync
from scripts.hostlab.san import lun
from scripts.manual.real_hosts import BOOT_FROM_SAN
from scripts.manual.runner import run_page
from tests.host.releases import on_both_releases
from tests.host.writing_tool import audit_with_writing_tool

ROOT, DATA = lun(255), lun(1)
BINDINGS = f"""\
# Multipath bindings, Version : 1.0
# NOTE: this file is automatically maintained by the multipath program.
# You should not need to edit this file in normal circumstances.
#
# Format:
# alias wwid
#
mpatha {ROOT}
"""
"""The header is complete, as the tools write it. If a line is missing, 0.11.1 creates no map in the initramfs."""
ALIAS = f'multipaths {{\n\tmultipath {{\n\t\twwid "{ROOT}"\n\t\talias "system"\n\t}}\n}}\n'


def boot(node: Node, release: str, root: str) -> None:
    """Boot the node from its LUN."""
    node.stop_agent()
    node.hang_up()
    node.guest.boot_from_lun(image(release), root)
    node.guest.wait()
    assert node.guest.run("findmnt -n -o SOURCE,OPTIONS /").out.startswith(f"{root} rw")


def check_confinement(node: Node) -> None:
    """Check that the audit's mount namespace leaves the root writable, triggers no automount, and keeps no file system mounted."""
    run = node.guest.run
    run("mount --make-rshared /")  # as systemd does
    # No daemon answers this automount, so a program that triggered it would never start.
    run("modprobe autofs4; mkdir /run/auto; mkfifo /run/requests; mount -t autofs -o fd=5,direct none /run/auto 5<> /run/requests")
    device = run(
        "modprobe loop; truncate -s 8M /run/disk && mkfs.ext4 -q /run/disk && mount -o loop /run/disk /mnt && findmnt -no SOURCE /mnt"
    ).out
    superblock = f"/sys/fs/ext4/{device.strip().removeprefix('/dev/')}"
    unmount = f"test -e {superblock} && umount /mnt && test ! -e {superblock} && touch /written && sync /written"
    audit_with_writing_tool(node, "--local", lambda: run(unmount))
    run("rm /run/disk /written && umount --no-canonicalize /run/auto")


def follow_the_manual(node: Node) -> None:
    """Run "Boot from SAN" in audit.md on a host whose root alias is defined only in Pathmesh."""

    def run(_prompt: str, command: str) -> tuple[int, str]:
        result = run_as_typed(node.guest, command)
        if command.startswith("update-initramfs"):  # A restart saves waiting a minute for the agent's next check.
            node.stop_agent()
            node.start_agent()
        return result

    install_stand_ins(node.guest)
    run_page(BOOT_FROM_SAN, run)
    problems = node.run("doctor", "--json").out
    assert "boot-name" not in problems and "initramfs-stale" not in problems


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_friendly_name_survives_a_reboot(guests: Any, release: str) -> None:
    with guests("n1") as [n1]:
        n1.guest.write("/etc/multipath.conf", "defaults {\n\tuser_friendly_names yes\n}\n")
        n1.guest.write("/etc/multipath/bindings", BINDINGS)
        n1.guest.write(WWIDS, f"/{ROOT}/\n")
        boot(n1, release, "/dev/mapper/mpatha")
        n1.san.up(1)
        begin([n1], ("lun", "add", DATA, "--alias", "vmdata"))
        assert n1.maps() == {ROOT: "mpatha", DATA: "vmdata"}

        boot(n1, release, "/dev/mapper/mpatha")
        n1.san.up(1)
        n1.start_agent()
        wait_in_sync([n1])
        wait_for("both maps are there", lambda: n1.maps() == {ROOT: "mpatha", DATA: "vmdata"}, 60)


@on_both_releases(nightly="bookworm")
def test_an_alias_is_available_at_boot_while_the_local_file_defines_it(guests: Any, release: str) -> None:
    with guests("n1") as [n1]:
        n1.guest.write("/etc/multipath.conf", ALIAS)
        n1.guest.write(WWIDS, f"/{ROOT}/\n")
        boot(n1, release, "/dev/mapper/system")
        check_confinement(n1)
        begin([n1], ("lun", "add", ROOT, "--alias", "system"))
        assert n1.maps() == {ROOT: "system"}

        n1.guest.run("rm /etc/multipath.conf && touch /boot/initrd.img-$(uname -r)")
        n1.guest.write("/boot/grub/grub.cfg", "linux /vmlinuz root=/dev/mapper/system ro\n")
        n1.stop_agent()
        n1.start_agent()
        wait_for("doctor reports that the host would not boot", lambda: "boot-name" in n1.run("doctor", "--json", check=False).out, 30)

        follow_the_manual(n1)
        assert n1.guest.read("/etc/multipath.conf") == ALIAS, "the page's file is the one that this host booted with"

        n1.guest.run("rm /etc/multipath.conf")
        with pytest.raises(LabError, match="/dev/mapper/system does not exist"):
            boot(n1, release, "/dev/mapper/system")

"""The real LVM as the judge of how Pathmesh reads its filters, and of the rules that Pathmesh prints."""

import re

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster, wait_in_sync
from scripts.hostlab.san import lun
from tests.apply.volumes.lvm_filter_cases import CASES, NAME

pytestmark = [pytest.mark.nightly, pytest.mark.parametrize("release", RELEASES)]

WHOLE, SLICED, EMPTY = lun(1), lun(2), lun(3)
BY_NAME = '"a|/dev/mapper/san-|", "r|.*|"'
WRITE_PARTITION_TABLE = (
    """python3 -c 'import struct, sys; sys.stdout.buffer.write(struct.pack("<446x4xB3xII48xH", 0x8E, 2048, 32768, 0xAA55))'"""
)


def configure(node, patterns, more=""):
    node.guest.write("/etc/lvm/lvm.conf", f"devices {{\n global_filter = [ {patterns} ]\n {more}\n}}\n")


def groups(node):
    return node.guest.run("vgs --noheadings -o vg_name").out.split()


def rename(node, wwid, alias):
    """Change an alias, and return the rules that the dry run has printed."""
    warnings = node.run("lun", "set", wwid, f"alias={alias}", "--dry-run", "--json").json()["warnings"]
    node.run("lun", "set", wwid, f"alias={alias}")
    node.run("apply", "--now")
    hints = " ".join(warning["hint"] for warning in warnings if warning["code"] == "rename-waits")
    return re.findall(r'"[ar]\|\S+\|"(?:, "[ar]\|\S+\|")*', hints)


def name_after_apply(node, wwid):
    node.run("apply", "--now")
    node.guest.run("udevadm settle")
    return node.maps()[wwid]


def check_the_table(node):
    node.guest.run(f"dmsetup rename san-a {NAME}; udevadm settle")
    for value, passes in CASES:
        node.guest.write("/etc/lvm/lvm.conf", f"devices {{\n filter = {value}\n}}\n")
        listed = node.guest.run("vgs --noheadings -o vg_name", check=False)
        assert (None if listed.code else "whole" in listed.out) == passes, (value, listed)
    node.guest.run(f"dmsetup rename {NAME} san-a; udevadm settle")


def test_no_rename_changes_what_lvm_sees(guests):
    with guests("n1", systemd=True) as nodes:
        [node] = nodes
        node.san.up(3)
        make_cluster(nodes)
        for wwid, alias in ((WHOLE, "san-a"), (SLICED, "san-b"), (EMPTY, "san-c")):
            node.run("lun", "add", wwid, "--alias", alias)
        wait_in_sync(nodes)
        node.guest.run(f"vgcreate whole {node.disk(WHOLE, 'san-a')}")
        node.guest.run(f"{WRITE_PARTITION_TABLE} > {node.disk(SLICED, 'san-b')}; kpartx -a -s -p -part /dev/mapper/san-b; udevadm settle")
        node.guest.run("vgcreate sliced /dev/mapper/san-b-part1; udevadm settle")
        node.stop_agent()
        check_the_table(node)
        configure(node, BY_NAME)
        node.start_agent()
        wait_in_sync(nodes)

        rename(node, EMPTY, "empty")
        assert name_after_apply(node, EMPTY) == "empty"

        # The rule for one LUN lets its partition pass, and no other LUN.
        [accept] = rename(node, SLICED, "db")
        assert name_after_apply(node, SLICED) == "san-b" and groups(node) == ["sliced", "whole"]
        configure(node, f"{accept}, {BY_NAME}")
        assert name_after_apply(node, SLICED) == "db" and groups(node) == ["sliced", "whole"]
        configure(node, f'{accept}, "r|.*|"')
        assert groups(node) == ["sliced"]

        # The new name would expose a hidden group.
        configure(node, BY_NAME)
        reject, _ = rename(node, SLICED, "san-d")
        assert name_after_apply(node, SLICED) == "db" and groups(node) == ["whole"]
        configure(node, f"{reject}, {BY_NAME}")
        assert name_after_apply(node, SLICED) == "san-d" and groups(node) == ["whole"]

        # udev does not know of a group that another host has created.
        node.guest.run("sed -i '/ID_FS_/d; /lvm-pv-uuid/d' /run/udev/data/b$(dmsetup info -c --noheadings -o devno san-a)")
        assert rename(node, WHOLE, "web")
        assert name_after_apply(node, WHOLE) == "san-a"

        # A devices file counts only if it exists and is turned on.
        configure(node, BY_NAME, "use_devicesfile = 1")
        assert name_after_apply(node, WHOLE) == "san-a" and groups(node) == ["sliced", "whole"]
        node.guest.run("lvm vgimportdevices whole")
        configure(node, BY_NAME)
        assert name_after_apply(node, WHOLE) == "san-a"
        configure(node, BY_NAME, "use_devicesfile = 1")
        node.guest.run("lvm lvmdevices --adddev /dev/mapper/san-a")
        assert name_after_apply(node, WHOLE) == "web" and groups(node) == ["whole"]
        wait_for("the log has the rename", lambda: "renamed from san-a to web" in node.log(), 30)

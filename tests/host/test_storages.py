"""Storages on a real host: creating volume groups only on maps, reporting their users, and iSCSI logins."""

from collections.abc import Callable
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import Node, begin
from scripts.hostlab.san import TARGET, lun, serve_iscsi
from tests.host.steps import storage, uses

A, B = lun(1), lun(2)


def refused(node: Node, *words: str) -> str:
    """Run a command that must fail and return its stderr."""
    done = node.run(*words, check=False)
    assert done.code == 1, done
    return done.err


def soon(what: str, holds: Callable[[], object]) -> None:
    wait_for(what, holds, 60, 0.3)


def test_a_volume_group_on_a_map(guests: Any) -> None:
    with guests("n1") as [node]:
        node.san.up(2)
        begin(
            [node],
            ("lun", "add", A),
            ("lun", "add", B),
            ("storage", "add", "multipath", "san"),
            ("storage", "add", "lvm", "vm", "vgname=vmdata", f"base=san:{A}"),
        )
        soon("both maps are there", lambda: all(node.lun(wwid)["state"] == "healthy" for wwid in (A, B)))
        assert "cannot find volume group vmdata" in refused(node, "storage", "activate", "vm")

        a, b = node.disk(A), node.disk(B)
        node.guest.run(f"mkfs.ext4 -q {a}")
        assert "it contains ext4" in refused(node, "storage", "create-vg", "vm")
        node.guest.run(f"mkdir -p /mnt/a && mount {a} /mnt/a")
        assert "mounted on /mnt/a" in refused(node, "storage", "create-vg", "vm")
        soon("the mount is reported", lambda: uses(node, A) == ["mount:/mnt/a"])
        node.guest.run(f"umount /mnt/a && wipefs -qa {a}")

        assert "is not blank" in refused(node, "storage", "create-vg", "vm")
        node.guest.run(f"dd if=/dev/zero of={a} bs=1M count=4 oflag=direct")
        node.run("storage", "create-vg", "vm", "--dry-run")
        assert node.guest.run("vgs --noheadings").out.strip() == ""
        node.run("storage", "create-vg", "vm")
        assert node.guest.run("pvs --noheadings -o pv_name,vg_name").out.split() == [f"/dev/mapper/{A}", "vmdata"]
        assert "already exists on LUN" in refused(node, "storage", "create-vg", "vm")
        soon("its user is reported", lambda: uses(node, A) == ["pv:vmdata"])
        soon("it is healthy", lambda: storage(node, "vm")["state"] == "healthy")

        node.guest.run("lvcreate -qq -Wn -L 8M -n lv1 vmdata && lvchange -an vmdata")
        node.run("storage", "activate", "vm")
        soon("it is active", lambda: storage(node, "vm")["vg"]["active_volumes"] == 1)
        node.guest.run("mkfs.ext4 -q /dev/vmdata/lv1 && mount /dev/vmdata/lv1 /mnt/a")
        assert "in use" in refused(node, "storage", "deactivate", "vm")
        node.guest.run("umount /mnt/a")
        node.run("storage", "deactivate", "vm")
        soon("it is not active", lambda: storage(node, "vm")["vg"]["active_volumes"] == 0)

        node.run("storage", "activate", "san")
        node.guest.run(f"ln -sfn ../../$(basename $(readlink -f {b})) {a}")
        assert f"the map of {B}" in refused(node, "storage", "activate", "san", A)


@pytest.mark.nightly
def test_a_volume_group_expected_on_two_nodes(guests: Any) -> None:
    """The guests share no disks, so the second never has the volume group. First its LVM ignores the LUN, then finds it empty."""
    with guests("n1", "n2") as [n1, n2]:
        for node in (n1, n2):
            node.san.up(2)
        settings = "report {\n binary_values_as_numeric=1\n compact_output=1\n prefixes=1\n}\nlog {\n command_names=1\n}\n"
        n1.guest.write("/etc/lvm/lvmlocal.conf", settings)
        n2.guest.write("/etc/lvm/lvmlocal.conf", 'devices {\n global_filter=[ "r|.*|" ]\n}\n')
        begin(
            [n1, n2],
            ("lun", "add", A, "--alias", "tier1"),
            ("lun", "add", B, "--alias", "snap_tier1"),
            ("storage", "add", "multipath", "san"),
            ("storage", "add", "lvm", "vm", "vgname=vmdata", f"base=san:{A}"),
        )

        def reasons(viewer: Node, of: Node) -> list[str]:
            [found] = [entry for entry in viewer.get("/v1/storages")["storages"] if entry["id"] == "vm"]
            return list(found["status"][of.name]["reasons"])

        soon("n2 could make none either", lambda: reasons(n1, n2) == ["lvm-ignores-map"])
        soon("it can be made", lambda: n1.run("storage", "create-vg", "vm", "--dry-run", check=False).code == 0)
        n1.run("storage", "create-vg", "vm")
        n1.guest.run("lvcreate -qq -Wn -L 8M -n lv1 vmdata")
        soon("it is healthy regardless of the report settings in lvm.conf", lambda: storage(n1, "vm")["state"] == "healthy")
        soon("its volume is named", lambda: storage(n1, "vm")["vg"]["active_names"] == ["lv1"])
        n1.guest.run("rm /etc/lvm/lvmlocal.conf")
        assert n1.guest.run("vgs --noheadings -o autoactivation vmdata").out.split() == [], "people alone activate it"

        n2.guest.run("rm /etc/lvm/lvmlocal.conf")
        soon("LVM looks, and finds nothing", lambda: reasons(n1, n2) == ["vg-elsewhere"])
        output = n1.run("doctor", check=False).out
        assert "LVM finds the volume group only on other nodes" in output and "create-vg" not in output
        output = refused(n2, "storage", "activate", "vm", "lv1")
        assert "LVM finds the volume group only on other nodes" in output

        n1.guest.run("vgchange -qq --setautoactivation y vmdata && lvchange -qq -an vmdata/lv1")
        soon("the problem is reported", lambda: "shared-autoactivation" in n1.run("doctor", "--json", check=False).out)
        n1.guest.run("dd if=/dev/mapper/tier1 of=/dev/mapper/snap_tier1 bs=1M oflag=direct status=none")
        soon("the copy is reported", lambda: reasons(n1, n1) == ["copied-lun"])
        assert "(snap_tier1 has a copy of tier1)" in n1.run("doctor", check=False).out
        assert "snap_tier1 " in refused(n1, "storage", "activate", "vm", "lv1")


@pytest.mark.nightly
def test_a_volume_group_without_a_base_reports_which_nodes_need_it(guests: Any) -> None:
    with guests("n1") as [node]:
        node.san.up(1)
        begin([node], ("lun", "add", A), ("storage", "add", "lvm", "vm", "vgname=byhand"))
        soon("the map is there", lambda: node.path_ids(A))
        assert node.lun(A)["expected_source"] == "none"
        node.guest.run(f"vgcreate -qq byhand {node.disk(A)}")
        soon("it is inferred", lambda: node.lun(A)["expected_source"] == "inferred")
        assert node.lun(A)["expected_nodes"] == ["n1"]
        node.stop_agent()
        node.start_agent()
        soon("it is inferred again", lambda: node.lun(A)["expected_source"] == "inferred")


def test_volumes_that_were_active_before_there_was_a_map(guests: Any) -> None:
    with guests("n1") as [node]:
        node.san.up(1)
        first, second = (path.device for path in node.san.paths(A))
        node.san.delete(second)  # LVM would use neither of two equal disks
        node.guest.run(f"vgcreate -qq onpath /dev/{first} && lvcreate -qq -Wn -L 8M -n lv1 onpath")
        begin([node], ("storage", "add", "lvm", "vm", "vgname=onpath"), ("lun", "add", A))
        soon("the problem is reported", lambda: "lv-on-path" in storage(node, "vm")["reasons"])
        soon("LVM has changed to the map", lambda: storage(node, "vm")["vg"]["on"] == [A])
        assert f"active on a single path: {first}" in refused(node, "storage", "activate", "vm")
        assert "single path" in node.run("doctor", check=False).out
        node.run("storage", "deactivate", "vm")
        node.san.rescan()
        node.run("storage", "activate", "vm")
        soon("it is healthy", lambda: storage(node, "vm")["state"] == "healthy")
        soon("it is active", lambda: storage(node, "vm")["vg"]["active"])
        assert storage(node, "vm")["vg"]["on"] == [A] and "lv-on-path" not in storage(node, "vm")["reasons"]


@pytest.mark.nightly
def test_a_node_logs_in_to_a_target_only_if_configured(guests: Any) -> None:
    with guests("n1", "target") as [node, target]:
        serve_iscsi(target.guest, 1)
        node.guest.run("modprobe iscsi_tcp && iscsid")
        portals = [f"10.91.{net}.{target.guest.number}:3260" for net in (1, 2)]
        begin([node], ("storage", "add", "iscsi", "tgt", f"target={TARGET}", f"portals={','.join(portals)}", "multipath=1"))
        soon("the sessions are missed", lambda: storage(node, "tgt")["sessions"]["missing"] == portals)
        assert node.guest.run("iscsiadm -m session", check=False).code != 0
        node.run("storage", "set", "tgt", "login=yes")
        soon("they are there", lambda: storage(node, "tgt")["sessions"]["missing"] == [])
        soon("its LUN is seen", lambda: node.get("/v1/luns/scan")["luns"])
        wwid = node.get("/v1/luns/scan")["luns"][0]["wwid"]
        node.run("lun", "add", wwid)
        soon("it is healthy", lambda: node.lun(wwid)["state"] == "healthy")

        node.run("storage", "set", "tgt", f"portals={','.join(portals)},10.91.2.99:3260")
        soon("the portal is missed", lambda: node.lun(wwid)["state"] == "degraded")
        here = node.lun(wwid)["nodes"]["n1"]
        assert here["missing_paths"] == [f"iscsi:*>10.91.2.99:3260,*,{TARGET}"] and here["paths"]["expected"] == 3
        node.run("storage", "set", "tgt", f"portals={','.join(portals)}")
        soon("it is healthy again", lambda: node.lun(wwid)["state"] == "healthy")
        node.run("storage", "rm", "tgt")
        assert node.guest.run("iscsiadm -m session | wc -l").out.strip() == "2", "no session is logged out"

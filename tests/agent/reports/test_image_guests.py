"""Guests on the image files of a cluster file system, as two complete agents in virtual time report them."""

import pytest

from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

WWID = "3600c0ff0005b7771aaaabbbb01000000"


def describe(node, guest, phase="mapped", direct=""):
    lines = ["[[lun]]", f'wwid = "{WWID}"', 'vendor = "EXAMPLE"', 'product = "Volume"', f"size_bytes = {2**36}", direct]
    lines += ['mount = "/var/lib/libvirt/images"', f'guest = [{{id = 1, type = "libvirt", name = "{guest}", disk = "image"}}]']
    for net, dev in ((1, "sda"), (2, "sdb")):
        lines += ["[[lun.path]]", f'dev = "{dev}"', f'host_adapter = "10.20.{net}.1{node.name[1:]}"', f'portal = "10.20.{net}.200:3260"']
        lines += ['target_wwnn = "iqn.2001-04.com.example:array1"', f'phase = "{phase}"']
    node.luns.write_text("\n".join(lines) + "\n")
    (node.etc / "wwids").write_text(f"/{WWID}/\n")


def use_ocfs2(node):
    for table in (node.luns.parent / "multipathd.sock.host").glob("proc/*/mountinfo"):
        table.write_text(table.read_text().replace("ext4", "ocfs2"))


def test_guests_on_one_cluster_file_system_are_named_and_are_no_rivals():
    with virtual_nodes(2, {"multipath": {"mode": "monitor"}}) as cluster:
        n1, n2 = cluster.nodes
        describe(n1, "shop1")
        describe(n2, "shop2")
        with cluster.running():
            for node in cluster.nodes:
                use_ocfs2(node)
            cluster.wait(120)
            listing = n1.get("/v1/guests")
            assert [(guest["name"], guest["node"], guest["healthy_on"]) for guest in listing["guests"]] == [
                ("shop1", "n1", []),
                ("shop2", "n2", []),
            ]
            assert [gap["node"] for gap in listing["gaps"]] == ["n1", "n2"]
            assert [problem for problem in n1.get("/v1/status")["problems"] if problem["severity"] != "info"] == []
            assert n1.get("/v1/audit")["examined"]["guests"] == 2
            assert "the guest has an image file on it" in n1.run("guest", "show", "shop1", check=False).stdout

            describe(n2, "shop2", "failed")
            cluster.wait_for("the guest is named", lambda: "VM shop2 on n2" in n1.run("status", check=False).stdout)
            [incident] = cluster.wait_for("the incident", lambda: n1.get("/v1/incidents?guest=shop2")["incidents"])
            assert [guest["name"] for guest in incident["guests"]["running"]] == ["shop2"] and not incident["guests"]["complete"]


def test_an_image_on_a_path_device_names_its_guest():
    with virtual_nodes(1, {"multipath": {"mode": "monitor"}}) as cluster:
        [node] = cluster.nodes
        describe(node, "shop1", direct='direct = "sda"')
        with cluster.running():
            [guest] = cluster.wait_for("the guest is listed", lambda: node.get("/v1/guests")["guests"])
            assert (guest["name"], guest["luns"]) == ("shop1", [WWID])

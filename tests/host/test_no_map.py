"""Each reason for a missing map on a real host. Following the printed step must create the map."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import CONF_DIR, Node, make_cluster
from scripts.hostlab.san import SharedArray, log_in, lun
from store.codes.hints import commands_in

pytestmark = pytest.mark.nightly

WWID = lun(1)
LOCAL_FILE, UDEV_RULES = f"{CONF_DIR}/local.conf", "/etc/udev/rules.d/99-no-wwn.rules"
RULES = ('wwid ".*"', 'devnode "^sd"', 'device {\nvendor "LIO"\n}', 'protocol "scsi:iscsi"', 'property "DEVTYPE"')
WITHOUT_MAP = "defaults {\nfind_multipaths strict\n}\n"


def devices(node: Node) -> list[str]:
    return node.guest.run(f"grep -l {WWID[1:]} /sys/block/sd*/device/wwid | cut -d/ -f4").out.split()


def remove_map(node: Node) -> None:
    """Leave the LUN without a map, and with only the allow-list against it."""
    node.guest.write(LOCAL_FILE, WITHOUT_MAP)
    node.guest.run(f"rm -f {UDEV_RULES}; udevadm control --reload; multipath -w {WWID}", check=False)
    node.reconfigure()
    node.guest.run("udevadm trigger --settle --action=change --subsystem-match=block; multipath -F", check=False)
    wait_for("the map is gone", lambda: WWID not in node.maps(), 60)


def explanation(node: Node, *causes: str) -> Any:
    def current() -> Any:
        node.run("audit", "--refresh", check=False)
        return next((entry for entry in node.get("/v1/luns/scan").get("no_map", ()) if entry["causes"] == list(causes)), None)

    entry = wait_for(f"the causes are {causes}", current, 90, 2)
    assert entry["hint"] in " ".join(node.run("lun", "show", WWID, check=False).out.split())
    return entry


def follow(node: Node, entry: Any) -> None:
    """Add the printed exceptions, run the printed commands, and wait for the map."""
    for text in commands_in(entry["hint"]):
        if text.startswith(("wwid ", "devnode ", "device ", "protocol ", "property ")):
            lines = text.replace("{ ", "{\n").replace('" product', '"\nproduct').replace('" }', '"\n}')
            node.guest.write(LOCAL_FILE, f"{node.guest.read(LOCAL_FILE)}blacklist_exceptions {{\n{lines}\n}}\n")
        elif not text.startswith("journalctl"):
            node.guest.run(text)
    wait_for("the step has created the map", lambda: WWID in node.maps(), 60)
    remove_map(node)


def prepare(node: Node) -> None:
    SharedArray(node.guest).up(WWID)
    log_in(node.guest, node.guest)
    make_cluster([node], mode="monitor")
    remove_map(node)


def blacklist(node: Node, rule: str) -> None:
    node.guest.write(LOCAL_FILE, f"{WITHOUT_MAP}blacklist {{\n{rule}\n}}\n")
    node.reconfigure()
    entry = explanation(node, "blacklist", "allow-list")
    assert f"{LOCAL_FILE}:5" in entry["message"]
    follow(node, entry)


def remove_the_property(node: Node) -> None:
    properties = f"udevadm info --query=property /dev/{devices(node)[0]}"
    names = node.guest.run(f"{properties} | grep -oE '^(SCSI_IDENT_|ID_WWN)[A-Z0-9_]*'").out.split()
    node.guest.write(UDEV_RULES, "".join(f'KERNEL=="sd*", ENV{{{name}}}=""\n' for name in names))
    node.guest.run("udevadm control --reload; udevadm trigger --settle --action=change --subsystem-match=block")
    node.reconfigure()
    follow(node, explanation(node, "missing-property", "allow-list"))


def grow_one_path(node: Node) -> None:
    SharedArray(node.guest).grow(WWID, 128)
    node.guest.run(f"echo 1 > /sys/block/{devices(node)[0]}/device/rescan")
    follow(node, explanation(node, "allow-list", "sizes-differ"))


def mount_a_path(node: Node) -> None:
    device = f"/dev/{devices(node)[0]}"
    node.guest.run(f"mkfs.ext4 -qF {device} && mount {device} /mnt")
    entry = explanation(node, "allow-list", "in-use")
    assert "/mnt" in entry["hint"].partition("`")[0]
    node.guest.run("umount /mnt")
    follow(node, entry)


def allow_without_telling_multipathd(node: Node) -> None:
    node.guest.run(f"multipath -a {WWID}")
    follow(node, explanation(node))


def stop_multipathd(node: Node) -> None:
    node.guest.run("multipathd shutdown; while pidof multipathd; do sleep 0.2; done")
    entry = explanation(node, "no-multipathd")
    node.guest.run("multipathd")
    wait_for("multipathd answers", lambda: "idle" in node.guest.run("multipathd show daemon", check=False).out, 60)
    follow(node, entry)


def blacklist_on_a_managed_host(node: Node) -> None:
    node.guest.write(LOCAL_FILE, f'{WITHOUT_MAP}blacklist {{\nwwid ".*"\n}}\n')
    node.reconfigure()
    node.stop_agent()
    node.configure(mode="manage")
    node.start_agent()
    [command] = commands_in(explanation(node, "blacklist", "allow-list")["hint"])
    assert command == f"pathmesh lun add {WWID}"
    node.guest.run(command)
    wait_for("the step has created the map", lambda: WWID in node.maps(), 60)


@pytest.mark.parametrize("release", RELEASES[-1:])
def test_each_step_creates_the_map(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1", systemd=True) as [node]:
        prepare(node)
        follow(node, explanation(node, "allow-list"))
        for rule in RULES:
            blacklist(node, rule)
        remove_the_property(node)
        grow_one_path(node)
        mount_a_path(node)
        allow_without_telling_multipathd(node)
        stop_multipathd(node)
        blacklist_on_a_managed_host(node)

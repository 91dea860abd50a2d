"""LVM and open-iscsi under the shipped unit, when their directories appear after the agent has started.

Each step starts from the state that the previous one left.
"""

import json
from typing import Any

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node, begin
from scripts.hostlab.san import TARGET, SharedArray, lun
from tests.host.steps import storage

POOL = lun(1)
RESTART = "systemctl restart pathmesh"
PACKAGE_DIRECTORIES = "/etc/lvm /run/lvm /etc/iscsi /var/lib/iscsi"


def blocked(node: Node) -> str:
    """Return the doctor's message about blocked directories, or an empty string."""
    findings = node.run("doctor", "-o", "json", check=False).json()["findings"]
    return "".join(f"{item['message']}: {item['hint']}" for item in findings if item["code"] == "directory-blocked")


def install_after_the_start(node: Node) -> None:
    """Start the agent while the packages' directories are absent, and put them back as an installation would."""
    node.stop_agent()
    node.guest.run(f"for d in {PACKAGE_DIRECTORIES}; do [ ! -d $d ] || mv $d $d.away; done")
    node.start_agent()
    node.guest.run(f"for d in {PACKAGE_DIRECTORIES}; do [ ! -d $d.away ] || mv $d.away $d; done")


def restart(node: Node) -> None:
    node.stop_agent()
    node.start_agent()
    assert blocked(node) == ""


def log_in_after_a_restart(node: Node) -> None:
    install_after_the_start(node)
    assert blocked(node) == "", "the node needs neither LVM nor open-iscsi yet"
    node.guest.run("modprobe iscsi_tcp && iscsid")
    portals = ",".join(net.address(node.guest.number) for net in (Net.SAN_A, Net.SAN_B))
    node.run("storage", "add", "iscsi", "array", f"target={TARGET}", f"portals={portals}", "multipath=1", "login=yes")
    wait_for("the login has failed", lambda: "login-failed" in storage(node, "array")["reasons"], 60, 0.3)
    assert RESTART in json.dumps(storage(node, "array"))
    assert "/etc/iscsi" in blocked(node) and RESTART in blocked(node) and "lvm" not in blocked(node)
    restart(node)
    wait_for("the node has logged in", lambda: storage(node, "array")["state"] == "healthy", 60, 0.3)


def report_the_directory_of_lvm(node: Node) -> None:
    """Check only the doctor, because `vgcreate` succeeds even if it cannot write to /etc/lvm."""
    install_after_the_start(node)
    node.run("lun", "add", POOL, "--alias", "pool")
    node.run("storage", "add", "lvm", "vm", "vgname=vg", f"base=array:{POOL}")
    wait_for("the group is missed", lambda: "vg-missing" in storage(node, "vm")["reasons"], 60, 0.3)
    assert "/etc/lvm" in blocked(node) and RESTART in blocked(node)


@pytest.mark.nightly
def test_a_late_installation_is_reported_with_the_restart(guests: Any) -> None:
    with guests("n1", systemd=True) as [node]:
        SharedArray(node.guest).up(POOL)
        begin([node])
        log_in_after_a_restart(node)
        report_the_directory_of_lvm(node)

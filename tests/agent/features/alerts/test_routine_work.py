"""Boots, and attachments, growth and detachments by other software, send no alert unless they stop halfway. Time is virtual."""

import json
import shutil
import tempfile
from pathlib import Path

import pytest

from agent.host.health import grace_periods
from tests.agent.cluster.san.setups.nodes import VirtualNodes

pytestmark = pytest.mark.slow

SIZE = 2**36
BASE, VOLUME = "3600c0ff0005b7771aaaabbbb01000000", "3600c0ff0005b7771aaaabbbb02000000"
PORTALS = ("1.200", "1.201", "2.200", "2.201")
"""Two array ports in each of two networks."""
TARGET = "iqn.2001-04.com.example:array1"


class Hosts:
    """Two hosts in monitor mode that have one LUN all the time, and can attach a volume."""

    def __init__(self, cluster, inbox):
        self.cluster = cluster
        self._inbox = inbox
        self._nodes = {node.name: node for node in cluster.nodes}
        for name, node in self._nodes.items():
            (node.etc / "wwids").write_text(f"/{BASE}/\n/{VOLUME}/\n")
            self._describe(name, [])

    def _describe(self, name, path_sizes):
        lines = []
        for letter, wwid, sizes in (("a", BASE, [SIZE] * 4), ("b", VOLUME, path_sizes)):
            if sizes:
                lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "EXAMPLE"', 'product = "Volume"', f"size_bytes = {SIZE}"]
            for dev, portal, path_size in zip("abcd", PORTALS, sizes, strict=False):
                lines += ["[[lun.path]]", f'dev = "sd{letter}{dev}"', f'host_adapter = "10.20.{portal[0]}.1{name[1]}"']
                lines += [f'portal = "10.20.{portal}:3260"', f'target_wwnn = "{TARGET}"', f"size_bytes = {path_size}"]
        self._nodes[name].luns.write_text("\n".join(lines) + "\n")

    def volume(self, name, path_sizes, seconds=15):
        """Give the volume these paths on one node, and let time pass."""
        self._describe(name, path_sizes)
        self.wait(seconds)

    def resize_map(self, name, seconds):
        assert self._nodes[name].ask_host(f"resize map {VOLUME}").strip() == "ok"
        self.wait(seconds)

    def session(self, name, state):
        """Give a node a session without a disk in this state, or remove it."""
        classes = self._nodes[name].luns.parent / "multipathd.sock.host/sys/class"
        attributes = {
            "iscsi_session/session41": {"targetname": f"{TARGET}-b", "tpgt": 1, "state": state, "ifacename": "default"},
            "iscsi_connection/connection41:0": {"persistent_address": "10.20.1.200", "persistent_port": 3260},
        }
        for directory, values in attributes.items():
            shutil.rmtree(classes / directory, ignore_errors=True)
            for attribute, value in values.items() if state else ():
                (classes / directory).mkdir(parents=True, exist_ok=True)
                (classes / directory / attribute).write_text(f"{value}\n")

    def wait(self, seconds):
        self.cluster.poll()
        self.cluster.wait(seconds)

    def problems(self):
        return {problem["code"] for problem in self.cluster.get("/v1/status")["problems"] if problem["severity"] != "info"}

    def alerts(self):
        return [json.loads(line)["subject"] for line in self._inbox.read_text().splitlines()]


@pytest.fixture
def hosts():
    with tempfile.TemporaryDirectory(prefix="san-") as name:
        inbox, script = Path(name, "alerts"), Path(name, "alert")
        inbox.touch()
        script.write_text(f"#!/bin/sh\ncat >> '{inbox}'\n")
        script.chmod(0o755)
        cluster = VirtualNodes(Path(name), 2, {"multipath": {"mode": "monitor"}, "alerts": {"program": script}})
        hosts = Hosts(cluster, inbox)
        with cluster.running():
            cluster.wait(45)
            assert not hosts.problems()
            yield hosts


def test_a_volume_is_attached_path_by_path_and_grows_on_one_node_after_the_other(hosts):
    for name in ("n1", "n2"):
        for count in (1, 2, 4):
            hosts.volume(name, [SIZE] * count)
            assert not hosts.problems()
    for name in ("n1", "n2"):
        for grown in (1, 4):
            hosts.volume(name, [2 * SIZE] * grown + [SIZE] * (4 - grown), seconds=8)
            assert not hosts.problems()
        hosts.resize_map(name, seconds=8)
        assert not hosts.problems()
    hosts.wait(70)
    assert not hosts.problems() and not hosts.alerts()

    hosts.volume("n1", [3 * SIZE] * 4)
    hosts.resize_map("n1", seconds=65)
    assert hosts.problems() == {"sizes-differ"} and len(hosts.alerts()) == 1


def test_a_volume_that_lacks_paths_is_a_problem_after_a_minute_but_an_obstacle_at_once(hosts):
    def ok_to_stop():
        return json.loads(hosts.cluster.run("san", "ok-to-stop", "n2/10.20.1.12", "--settle", "0", "--json", check=False).stdout)["answer"]

    assert ok_to_stop() != "no"
    hosts.volume("n2", [SIZE] * 2)
    assert not hosts.problems() and ok_to_stop() == "no"
    assert any("new LUNs" in gap for gap in hosts.cluster.get("/v1/san/audit")["not_checked"])
    hosts.wait(65)
    assert hosts.problems() and len(hosts.alerts()) == 1


def test_a_session_without_a_disk_alerts_only_if_it_stays_and_is_logged_in(hosts):
    hosts.session("n2", "LOGGED_IN")
    hosts.wait(1)
    hosts.wait(45)
    readiness = hosts.cluster.get("/v1/members/n2/readiness")
    assert not hosts.problems() and [item["code"] for item in readiness["waiting_for"]] == ["unsettled"]

    hosts.session("n2", "FREE")
    hosts.wait(80)
    assert not hosts.problems() and not hosts.alerts()
    for screen in (hosts.cluster.run("san", "ls"), hosts.cluster.run("san", "ls", "--node", "n2"), hosts.cluster.run("doctor", on="n2")):
        assert f"{TARGET}-b" in screen.stdout and "10.20.1.200:3260" in screen.stdout
    assert f"{TARGET}-b" not in hosts.cluster.run("san", "ls", "--node", "n1").stdout + hosts.cluster.run("doctor").stdout

    hosts.session("n2", "LOGGED_IN")
    hosts.wait(80)
    assert hosts.problems() == {"session-without-path"} and len(hosts.alerts()) == 1


def test_a_path_that_is_late_after_a_boot_alerts_only_after_the_grace(hosts, monkeypatch):
    hosts.cluster.run("defaults", "set", "learn-window=0")  # so that the path is a problem, and not pending
    hosts.volume("n2", [SIZE] * 4, seconds=40)
    hosts.cluster.run("lun", "add", VOLUME, "nodes=n2")
    hosts.wait(40)
    monkeypatch.setattr(grace_periods, "BOOT_GRACE_SECONDS", float("inf"))
    hosts.volume("n2", [SIZE], seconds=15)
    assert hosts.problems()
    hosts.volume("n2", [SIZE] * 4, seconds=60)
    assert not hosts.problems() and not hosts.alerts()
    hosts.volume("n2", [SIZE], seconds=45)
    assert len(hosts.alerts()) == 1

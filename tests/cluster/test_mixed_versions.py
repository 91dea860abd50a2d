"""A node of an earlier release beside a node of this version, as real processes."""

import contextlib
import json
import os
import signal
import sqlite3
from unittest.mock import patch

import pytest

from scripts.benchmarks.load.namespaces import write_subsystem
from scripts.cluster.nodes import Cluster, together, wait_for
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns
from scripts.revisions import extract_revision
from store.codes.audit.mounts import MOUNT_MISSING_AFTER_BOOT
from store.codes.maps import ANA_INACCESSIBLE, NAMESPACE_LOST
from store.replica.feature_level import STANDBY_PATHS_LEVEL
from tests.agent.features.audit import kvm_nodes

pytestmark = [pytest.mark.slow, pytest.mark.nightly]

RELEASE = "70db8ba6"
"""The last release below feature level 10."""
SECONDS = 120
NVME_PORT = "10.0.0.10:4420"
READS = ("status -v", "lun ls", "san ls", "guest ls", "events", "incidents", "audit -v", "metrics")


class MixedCluster:
    """Two nodes in a cluster that the release has created. Only `new` has been upgraded."""

    def __init__(self, cluster, code):
        self.old, self.new = cluster.nodes
        self._cluster, self._code = cluster, code

    def start(self, old_level=STANDBY_PATHS_LEVEL - 1):
        for node in self._cluster.nodes:
            node.start_host()
        with self._old_code():
            self._cluster.start(hosts=False)
        self.upgrade(self.new)
        assert self.old.get("/v1/cluster/level")["members"][0] == {"name": "n1", "level": old_level}

    def _old_code(self):
        return patch.dict(os.environ, PYTHONPATH=str(self._code))

    def upgrade(self, node):
        node.stop()
        node.start_agent()
        together(*self._cluster.nodes)

    def ask_old(self, part, settle):
        """Return the answer of the old client and the old agent."""
        with self._old_code():
            return json.loads(self.old.run("san", "ok-to-stop", part, "--settle", settle, "--json", check=False).stdout)

    def assert_old_node_reads_all(self):
        with self._old_code():
            for command in READS:
                done = self.old.run(*command.split(), check=False)
                assert "pathmesh: " not in done.stderr and "Traceback" not in done.stderr, (command, done.stderr)
                assert done.stdout or command == "guest ls", command
        assert "Traceback" not in self.old.log("agent")


@pytest.fixture(scope="module")
def code(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("release") / "old"
    try:
        extract_revision(getattr(request, "param", RELEASE), directory)
    except OSError as error:
        pytest.skip(str(error))
    return directory


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path, 2, settings={"multipath": {"poll_interval_ms": 2000}})
    yield cluster
    cluster.stop()


def problems(node):
    return [problem for problem in node.get("/v1/status")["problems"] if problem["severity"] != "info"]


def failed_ports(node):
    return [problem["id"] for problem in problems(node) if problem["nodes"] == ["n1", "n2"]]


def wait_for_problems(node, *codes):
    wait_for(f"{node.name} lists {codes or 'no problem'}", lambda: tuple(item["code"] for item in problems(node)) == codes, SECONDS)


@pytest.mark.parametrize("code", ["2a28081c"], indirect=True)
def test_both_versions_share_changes_and_health_and_the_newer_node_sees_the_older_one_fall_behind(cluster, code, tmp_path):
    san = SimulatedSan(tmp_path, 2, luns=1, guests=True)
    san.write()
    mixed = MixedCluster(cluster, code)
    mixed.start(STANDBY_PATHS_LEVEL)
    add_luns(cluster, san)
    assert "does not support --wait" in mixed.old.run("node", "maintenance", "n2", "off", "--wait", check=False).stderr
    mixed.old.run("node", "maintenance", "n1", "on")
    wait_for("the maintenance has arrived", lambda: mixed.new.get("/v1/members")["members"][0]["maintenance"])
    mixed.new.run("node", "maintenance", "n1", "off", "--wait=50")

    with contextlib.closing(sqlite3.connect(mixed.old.directory / "state/pathmesh.db")) as other_program:
        other_program.execute("BEGIN IMMEDIATE")
        mixed.new.run("lun", "set", "vm-01", "no-path-retry=7")
        wait_for(
            "n1 is behind", lambda: ["n1"] in [item["nodes"] for item in problems(mixed.new) if item["code"] == "node-behind"], SECONDS, 2
        )
    wait_for_problems(mixed.new)
    mixed.new.run("config", "rollout", "--wait", "50")

    san.fail(san.array_ports[0].name)
    san.write()
    wait_for("both show the same problem", lambda: failed_ports(mixed.old) == failed_ports(mixed.new) != [], SECONDS, 1)
    mixed.assert_old_node_reads_all()


@pytest.mark.parametrize("code", ["9425090d"], indirect=True)
def test_both_versions_keep_a_shared_problem_while_the_newer_agent_keeps_crashing(cluster, code, tmp_path):
    san = SimulatedSan(tmp_path, 2, luns=1, guests=True)
    san.write()
    mixed = MixedCluster(cluster, code)
    mixed.start(STANDBY_PATHS_LEVEL)
    add_luns(cluster, san)
    mixed.old.run("lun", "set", "vm-01", "no-path-retry=7")
    mixed.old.run("config", "rollout", "--wait", "50")
    mixed.new.run("lun", "set", "vm-01", "no-path-retry=8")
    mixed.new.run("config", "rollout", "--wait", "50")

    san.fail(san.array_ports[0].name)
    san.write()
    wait_for("both show the same problem", lambda: failed_ports(mixed.old) == failed_ports(mixed.new) != [], SECONDS, 1)
    before = failed_ports(mixed.new)

    (tmp_path / "run").mkdir()
    for _ in range(4):  # the first agent has no runtime directory
        mixed.new.stop(signal_number=signal.SIGKILL)
        mixed.new.start_agent({"RUNTIME_DIRECTORY": str(tmp_path / "run")})
    wait_for("the crashes are reported", lambda: "agent-crashing" in [item["code"] for item in problems(mixed.new)], SECONDS, 1)
    wait_for("both show that problem again", lambda: failed_ports(mixed.old) == failed_ports(mixed.new) == before, SECONDS, 1)
    assert [item["nodes"] for item in problems(mixed.new) if item["code"] == "agent-crashing"] == [["n2"]]
    assert "error" not in [item["severity"] for item in problems(mixed.old)]
    mixed.assert_old_node_reads_all()


@pytest.mark.parametrize("code", ["9425090d"], indirect=True)
def test_the_state_of_an_older_agents_guest_is_unknown_and_no_error(cluster, code):
    for node in cluster.nodes:
        kvm_nodes.describe(node)
    mixed = MixedCluster(cluster, code)
    mixed.start(STANDBY_PATHS_LEVEL)
    mixed.new.run("lun", "add", kvm_nodes.WWID, "--alias", "pool")
    mixed.new.run("config", "rollout", "--wait", "50")

    def states_of_shop():
        guests = json.loads(mixed.new.run("guest", "ls", "-o", "json").stdout)["guests"]
        return {guest["node"]: guest["state"] for guest in guests if guest["name"] == "shop"}

    kvm_nodes.describe(mixed.old, "running/booted")
    kvm_nodes.describe(mixed.new, "paused/migration", job="migration in")
    wait_for("the guest on the older node is listed", lambda: "n1" in states_of_shop(), SECONDS, 1)
    assert states_of_shop()["n1"] == "unknown"
    assert problems(mixed.old) == problems(mixed.new) == []

    kvm_nodes.describe(mixed.old)
    kvm_nodes.describe(mixed.new, "paused/ioerror")
    wait_for_problems(mixed.new, "guest-paused")
    mixed.assert_old_node_reads_all()


def test_an_alua_transition_on_a_newer_node_takes_the_yes_from_the_older_one(cluster, code, tmp_path):
    san, mixed = SimulatedSan(tmp_path, 2, luns=1, guests=True), MixedCluster(cluster, code)
    san.write()
    mixed.start()
    add_luns(cluster, san)
    for controller in ("CT0", "CT1"):
        mixed.new.run("san", "label", *(port.address for port in san.array_ports if port.owner == controller), "--controller", controller)
    wait_for("the paths have settled", lambda: mixed.old.get("/v1/san/ok-to-stop?parts=CT1&settle=20")["answer"] == "yes", SECONDS)
    assert mixed.ask_old("CT1", "20")["answer"] == "yes"

    for link in san.links("n2"):
        if link.array.owner == "CT0":
            (mixed.new.host_root / "sys/block" / san.device(0, link) / "device/access_state").write_text("transitioning\n")
    answer = mixed.ask_old("CT1", "20")
    assert answer["answer"] == "unknown" and "on n2" in answer["reasons"][0]
    assert "transitioning" in json.dumps(mixed.old.get(f"/v1/luns/{san.wwids['vm-01']}/paths")), "the old node has the new cell"
    assert mixed.new.get("/v1/san/ok-to-stop?parts=CT1&settle=0")["answer"] == "unknown"
    assert problems(mixed.old) == problems(mixed.new) == []

    wait_for("the old node warns", lambda: problems(mixed.old), 60 + SECONDS)
    assert [(item["code"], item["severity"]) for item in problems(mixed.old)] == [("path-transitioning", "warning")]
    (mixed.new.host_root / "proc/diskstats").write_text("253 0 dm-0 9 0 0 0 9 0 0 0 4 0 0\n")
    wait_for("the old node reports the hang", lambda: mixed.old.run("check", check=False).returncode == 2, 30 + SECONDS)
    mixed.assert_old_node_reads_all()


def test_the_older_node_reads_the_new_namespaces_and_standby_paths_wait_for_its_upgrade(cluster, code):
    mixed = MixedCluster(cluster, code)
    for node in cluster.nodes:
        node.luns.write_text("")
        write_subsystem(node.host_root, 2)
    mixed.start()
    mixed.new.run("defaults", "set", "learn-window=0")
    wait_for("the old node says yes", lambda: mixed.ask_old(NVME_PORT, "0")["answer"] == "yes", SECONDS)
    report_many_namespaces(mixed)
    end_a_mount_in_an_outage(mixed)
    mixed.assert_old_node_reads_all()
    accept_standby_paths(mixed)


def report_many_namespaces(mixed):
    def count_of(reader, name):
        return reader.get("/v1/status")["subsystems"][0]["nodes"][name]["namespace_count"]

    write_subsystem(mixed.new.host_root, 70)
    wait_for("the old node has the count", lambda: count_of(mixed.old, "n2") == 70, SECONDS)
    answer = mixed.ask_old(NVME_PORT, "0")
    assert answer["answer"] == "unknown" and any("n2 has more NVMe namespaces" in reason for reason in answer["reasons"])
    assert mixed.old.get("/v1/audit?refresh=0")["answers"]["failover"]["answer"] != "yes"
    question = f"/v1/san/ok-to-stop?parts={NVME_PORT}&settle=0&confirm=true"
    assert mixed.new.get(question)["answer"] == "yes"

    write_subsystem(mixed.old.host_root, 65)
    wait_for("the new node has the count", lambda: count_of(mixed.new, "n1") == 65, SECONDS)
    answer = mixed.new.get(question)
    assert answer["answer"] == "unknown" and any("n1 has more NVMe" in text and "Upgrade" in text for text in answer["reasons"])
    assert problems(mixed.old) == problems(mixed.new) == []


def end_a_mount_in_an_outage(mixed):
    root, source = mixed.new.host_root, "dev/disk/by-label/books"
    table = root / "proc/self/mountinfo"
    for name in ("etc/fstab", source, "proc/self/mountinfo"):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / source).symlink_to(root / "dev/nvme0n70")
    table.write_text("70 1 259:70 / /srv/books rw - ext4 /dev/nvme0n70 rw")
    (root / "etc/fstab").write_text(f"/{source} /srv/books ext4 _netdev")
    wait_for("the agent knows the mount", lambda: "/srv/books" in json.dumps(mixed.new.get("/v1/audit?refresh=1")), SECONDS)

    write_subsystem(root, 69)
    wait_for("the old node shows the loss", lambda: NAMESPACE_LOST in json.dumps(mixed.old.get("/v1/status")["findings"]), SECONDS)
    table.write_text("")
    mixed.new.get("/v1/audit?refresh=1")
    write_subsystem(root, 70)
    for node in (mixed.new, mixed.old):
        wait_for_problems(node, MOUNT_MISSING_AFTER_BOOT)
    assert [(problem["id"], problem["severity"]) for problem in problems(mixed.old)] == [(problems(mixed.new)[0]["id"], "error")]
    (root / "etc/fstab").write_text("")
    mixed.new.get("/v1/audit?refresh=1")
    wait_for_problems(mixed.old)


def accept_standby_paths(mixed):
    def refusal(*words):
        done = mixed.new.run(*words, check=False)
        assert done.returncode
        return " ".join(done.stderr.split())

    def is_on_standby_everywhere():
        [subsystem] = mixed.new.get("/v1/status")["subsystems"]
        return [cell["reasons"] for cell in subsystem["nodes"].values()] == [[ANA_INACCESSIBLE]] * 2 and len(problems(mixed.new)) == 1

    for node in (mixed.old, mixed.new):
        for file in node.host_root.glob("sys/devices/virtual/nvme-fabrics/ctl/nvme3/*/ana_state"):
            file.with_name("new").write_text("inaccessible\n")
            file.with_name("new").replace(file)
    wait_for("both nodes warn", is_on_standby_everywhere, SECONDS)
    accept = ("accept", problems(mixed.new)[0]["id"], "--reason", "gateways")
    raise_level = ("cluster", "level", "--raise", str(STANDBY_PATHS_LEVEL))
    assert f"requires level {STANDBY_PATHS_LEVEL}" in refusal(*accept)
    assert "is not supported by n1" in refusal(*raise_level)
    assert [node.get("/v1/cluster/level")["level"] for node in (mixed.old, mixed.new)] == [STANDBY_PATHS_LEVEL - 1] * 2
    assert problems(mixed.old) and problems(mixed.new)

    mixed.upgrade(mixed.old)
    wait_for("all support the level", lambda: mixed.new.get("/v1/cluster/level")["highest"] >= STANDBY_PATHS_LEVEL, SECONDS)
    wait_for("both nodes warn again", is_on_standby_everywhere, SECONDS)
    assert f"requires level {STANDBY_PATHS_LEVEL}" in refusal(*accept)
    mixed.new.run(*raise_level)
    mixed.new.run(*accept)
    for node in (mixed.old, mixed.new):
        wait_for(f"{node.name} is healthy", lambda node=node: node.get("/v1/status")["cluster_state"] == "healthy", SECONDS)
        assert problems(node) == []

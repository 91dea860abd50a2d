"""NVMe namespaces get the same answers as LUNs, from simulated hosts to each interface. Time is virtual.

The guests 101 to 104 use the namespaces vm-01 to vm-04, on the nodes n1 and n2 in turn.
"""

import contextlib
import shutil
from dataclasses import dataclass, field
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from agent.cluster.diagnosis.cause_hints import REFUSED_HINT
from agent.cluster.diagnosis.outages import Outage
from agent.cluster.view.san.outages import _with_refusal
from agent.host.storage import cell_annotator
from scripts.cluster.san_sample import configure
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.cluster.san.setups.nodes import virtual_nodes
from tests.agent.features.incidents.night import Night

pytestmark = pytest.mark.slow


@dataclass
class MaskedHosts(Hosts):
    """Hosts of which the last does not get the namespaces with the `masked` numbers."""

    masked: list[int] = field(default_factory=list)

    def write(self):
        super().write()
        sysfs = self.directory / self.node_names[-1] / "multipathd.sock.host/sys"
        for nsid in self.masked:
            shutil.rmtree(sysfs / f"class/nvme-subsystem/nvme-subsys0/nvme0n{nsid}", ignore_errors=True)


@contextlib.contextmanager
def running(*, storages=False, **options):
    with virtual_nodes(2) as cluster:
        hosts = MaskedHosts(cluster.directory, 2, 4, guests=True, setup="nvme-tcp", **options)
        hosts.write()
        for node in cluster.nodes if storages else ():
            text = f"nvmeof: fabric\n\tsubsysnqn {hosts.pool(0).ports[0].node_name}\n\tportals 10.0.1.200\n\n"
            text += "".join(
                f"lvm: {name}\n\tvgname {name}\n\tbase fabric:nvme-{wwid}\n\tshared 1\n\n" for name, wwid in hosts.wwids.items()
            )
            node.storage_cfg.parent.mkdir(parents=True, exist_ok=True)
            node.storage_cfg.write_text(text)
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(6 * POLL_SECONDS)
            yield Night(cluster, hosts)


def problems(night):
    return night.cluster.get("/v1/status")["problems"]


def harm(problem):
    return {guest["id"]: guest["harm"] for guest in problem["guests"]}


def guest_states(night):
    return {guest["id"]: guest["state"] for guest in night.cluster.get("/v1/guests")["guests"]}


def text(night, *words):
    return " ".join(night.cluster.run(*words, check=False).stdout.split())


def test_a_sound_cluster_lists_its_guests_and_storages_and_stays_silent():
    with running(storages=True) as night:
        assert not problems(night) and guest_states(night) == dict.fromkeys(range(101, 105), "healthy")
        guest = night.json("guest", "show", "102")
        [disk] = guest["disks"]
        assert (disk["wwid"], disk["volume_groups"], disk["usable_paths"]) == (night.hosts.wwids["vm-02"], ["vg02"], 4)
        assert disk["storages"] == ["proxmox:fabric", "proxmox:vm-02"]
        assert guest["complete"] and guest["healthy_on"] == ["n1"] and not guest["gaps"]
        assert {storage["state"] for storage in night.cluster.get("/v1/storages")["storages"]} == {"healthy"}
        assert "VM 102 (db1)" in text(night, "lun", "show", disk["wwid"])
        assert "healthy on 2 nodes" in text(night, "check") and "without" not in text(night, "check")
        for name in (disk["wwid"], f"/dev/disk/by-id/nvme-{disk['wwid']}", night.hosts.pool(0).ports[0].node_name):
            refusal = night.cluster.run("lun", "retire", name, "--dry-run", check=False)
            assert refusal.returncode and "does not apply" in refusal.stderr
            assert night.cluster.run("lun", "resize", name, "--dry-run", check=False).returncode == name.startswith("nqn.")
        assert night.hosts.pool(0).ports[0].node_name in text(night, "check", "--lun", disk["wwid"])


@pytest.mark.parametrize("vanish", [False, True])
def test_a_failed_port_is_one_problem_that_leaves_the_guests_of_its_node_fewer_paths(vanish):
    with running(storages=True) as night:
        night.fail("n2-hba0", seconds=60, vanish=vanish)
        [problem] = problems(night)
        assert harm(problem) == {102: "fewer-paths", 104: "fewer-paths"} and not problem["guests_unknown"]
        assert "proxmox:vm-02" in problem["storages"]
        assert guest_states(night) == {101: "healthy", 102: "degraded", 103: "healthy", 104: "degraded"}
        assert [item["id"] for item in night.json("guest", "show", "102")["problems"]] == [problem["id"]]
        assert night.json("guest", "show", "101")["healthy_on"] == []
        night.restore()
        [incident] = night.incidents("--guest=102")
        assert not incident["uncertain_match"] and not night.incidents("--guest=101")


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_dead_namespace_takes_the_disk_only_of_its_own_guest(is_removed):
    with running(storages=True) as night:
        night.fail("vm-02", seconds=60, vanish=is_removed)
        [problem] = problems(night)
        assert harm(problem) == {102: "no-disk"} and sorted(problem["storages"]) == ["proxmox:fabric", "proxmox:vm-02"]
        assert guest_states(night) == {101: "healthy", 102: "missing" if is_removed else "failed", 103: "healthy", 104: "healthy"}
        watched = night.cluster.get("/v1/status/headlines")["watched"]
        assert (watched["guests"], watched["luns"]) == ({"running": 3, "no-access": 1}, {"healthy": 3, "failed": 1})
        assert "Guest without a disk: VM 102 (db1) on n2" in text(night, "check")
        assert night.cluster.run("check", "--storage", "proxmox:vm-04", check=False).returncode == 0
        night.restore()
        [incident] = night.incidents("--guest=102")
        assert incident["lun_count"] == 1 and not night.incidents("--guest=104")
        assert night.incidents("--lun", night.hosts.pool(0).ports[0].node_name) == night.incidents()
        assert not problems(night)


def test_a_failed_port_and_a_dead_namespace_each_have_their_own_guests_and_storages():
    with running(storages=True) as night:
        night.fail("CT0.ETH0", "vm-02", seconds=60)
        dead, port = problems(night)
        assert harm(dead) == {102: "no-disk"} and dead["storages"] == ["proxmox:fabric", "proxmox:vm-02"]
        assert harm(port) == dict.fromkeys((101, 103, 104), "fewer-paths") and "proxmox:vm-02" not in port["storages"]
        assert {item["severity"] for item in night.json("guest", "show", "104")["findings"]} == {"warning"}
        assert 'guest="VM 102 (db1)",guest_node="n2",harm="no-disk"' in text(night, "metrics")
        assert [hit["wwid"] for hit in night.cluster.get("/v1/search?q=db1")["luns"]] == dead["ids"][:1]


@pytest.mark.parametrize("has_lost_controller", [False, True])
def test_a_port_that_the_array_makes_inaccessible_is_one_problem_without_a_word_of_cables(has_lost_controller):
    with running() as night:
        subsystem = night.cluster.directory / "n2/multipathd.sock.host/sys/class/nvme-subsystem/nvme-subsys0"
        for file in subsystem.glob("nvme0/*/ana_state"):
            file.write_text("inaccessible")
        if has_lost_controller:
            (subsystem / "nvme0/state").write_text("connecting")
        night.cluster.wait(60)
        [problem] = problems(night)
        assert problem["cause"] and problem["hint"].startswith(REFUSED_HINT.text) != has_lost_controller
        assert harm(problem) == {102: "fewer-paths", 104: "fewer-paths"}


def test_a_maintenance_covers_the_inaccessible_state_only_of_its_own_port():
    with running(storages=True) as night:
        night.cluster.wait(70)
        night.cluster.run("san", "maintenance", "10.0.1.200:4420", "on", "--even-if-unsafe", "--reason", "cable")
        subsystem = night.cluster.directory / "n2/multipathd.sock.host/sys/class/nvme-subsystem/nvme-subsys0"
        for file in subsystem.glob("nvme0/*/ana_state"):
            file.write_text("inaccessible")
        night.cluster.wait(60)
        assert {problem["severity"] for problem in problems(night)} == {"info"}
        (subsystem / "nvme3/nvme0c3n1/ana_state").write_text("inaccessible")
        night.cluster.wait(20)
        assert [problem["code"] for problem in problems(night) if problem["severity"] == "warning"] == ["ana-inaccessible"]


@pytest.mark.parametrize(
    ("reasons", "is_refused"), [(["ana-inaccessible"], True), (["ana-inaccessible", "controller-lost"], False), ([], False)]
)
def test_a_port_is_refused_only_if_its_subsystems_have_all_their_controllers(reasons, is_refused):
    outage = Outage("id", "", "", ("port",), 1, 1, (), ("n1",), frozenset(), harmed={"n1": frozenset({"nqn"})})
    rows = {"nvme.subsystem": {"nqn": SimpleNamespace(nodes={"n1": SimpleNamespace(reasons=reasons)})}}
    assert _with_refusal(outage, rows).is_refused == is_refused


def test_two_removed_namespaces_are_listed_once():
    with running(storages=True) as night:  # Without a storage, each node would lose only the namespace that its guest uses.
        night.fail("vm-02", "vm-03", seconds=60, vanish=True)
        [problem] = problems(night)
        assert harm(problem) == {102: "no-disk", 103: "no-disk"}


def test_a_guest_has_no_disk_if_its_namespace_returns_as_a_new_device():
    with running() as night:
        night.fail("vm-02", seconds=30, vanish=True)
        for node in night.hosts.node_names:
            files = {"nvme0n9/nsid": "2", "nvme0n9/wwid": night.hosts.wwids["vm-02"]}
            files |= {f"nvme{number}/nvme0c{number}n9/ana_state": "optimized" for number in range(4)}
            files = {f"class/nvme-subsystem/nvme-subsys0/{name}": value for name, value in files.items()} | {"block/nvme0n9/dev": "259:9"}
            for name, value in files.items():
                file = night.cluster.directory / node / "multipathd.sock.host/sys" / name
                file.parent.mkdir(exist_ok=True)
                file.write_text(value)
        night.cluster.wait(60)
        [problem] = problems(night)
        assert (problem["code"], problem["nodes"], harm(problem)) == ("namespace-replaced", ["n2"], {102: "no-disk"})
        assert guest_states(night) == {101: "healthy", 102: "failed", 103: "healthy", 104: "healthy"}
        assert [item["id"] for item in night.json("guest", "show", "102")["problems"]] == [problem["id"]]
        assert not night.json("guest", "show", "104")["problems"]
        shown = night.cluster.run("lun", "show", night.hosts.wwids["vm-02"], check=False).stdout.splitlines()
        assert [line.split()[0] for line in shown if line.endswith("namespace-replaced")] == ["n2"]
        with night.stopped("n2"):
            pass
        night.cluster.wait(60)
        assert [(item["id"], harm(item)) for item in problems(night)] == [(problem["id"], {102: "no-disk"})]


def test_a_host_that_has_turned_native_multipath_off_has_not_lost_its_subsystem():
    with running() as night:
        parameter = night.cluster.directory / "n2/multipathd.sock.host/sys/module/nvme_core/parameters/multipath"
        parameter.parent.mkdir(parents=True, exist_ok=True)
        parameter.write_text("N")
        night.cluster.wait(60)
        assert not problems(night)
        night.fail("n2-hba0", "n2-hba1", seconds=60, vanish=True)
        assert [(problem["severity"], problem["nodes"]) for problem in problems(night)] == [("error", ["n2"])]


def test_the_guests_of_a_subsystem_that_the_kernel_gave_up_have_no_disk():
    with running() as night:
        night.fail("n2-hba0", "n2-hba1", seconds=60, vanish=True)
        [problem] = problems(night)
        assert harm(problem) == {102: "no-disk", 104: "no-disk"}


def test_a_maintenance_says_when_paths_are_given_up_and_silences_the_storages():
    with running(storages=True) as night:
        sysfs = night.cluster.directory / "n2/multipathd.sock.host/sys"
        (sysfs / "class/nvme-subsystem/nvme-subsys0/nvme0/ctrl_loss_tmo").write_text("90")
        night.cluster.wait(70)
        check = night.json("san", "maintenance", "10.0.1.200:4420", "on", "--even-if-unsafe", "--reason", "cable")["check"]
        assert check["answer"] == "yes" and "after 90 s (`ctrl_loss_tmo`), the kernel on n2" in check["warnings"][0]
        assert "after 600 s (`ctrl_loss_tmo`), the kernel on n1" in check["warnings"][1]
        night.fail("CT0.ETH0", seconds=60)
        assert night.cluster.get("/v1/storages")["storages"][0]["state"] == "degraded"
        assert night.cluster.run("check", check=False).returncode == 0


def test_unreported_guests_are_unknown():
    with patch.object(cell_annotator, "with_namespace_users", lambda cell, *_, **__: cell), running() as night:
        night.fail("n2-hba0", seconds=60)
        [problem] = problems(night)
        assert problem["guests_unknown"] == ["n2"] and night.cluster.get("/v1/guests")["gaps"]
        night.restore()
        [incident] = night.incidents("--guest=102")
        assert incident["uncertain_match"] and incident["lun_count"] == 4
        assert "possible match" in text(night, "incidents", "--guest=102")


def test_a_connected_node_without_namespaces_is_not_healthy_but_raises_no_problem():
    with running(masked=[1, 2, 3, 4]) as night:
        [subsystem] = night.cluster.get("/v1/status")["subsystems"]
        assert {node: cell["state"] for node, cell in subsystem["nodes"].items()} == {"n1": "healthy", "n2": "absent"}
        assert not problems(night) and "on n1; not visible on n2" in text(night, "status")
        assert "healthy on n1; connected, but without some namespaces of other nodes: n2" in text(night, "check")
        assert "healthy" not in text(night, "check", "--node", "n2")
        [absence] = night.cluster.get(f"/v1/luns/{night.hosts.wwids['vm-01']}")["not_visible"]
        assert (absence["node"], absence["reason"]) == ("n2", "not-presented")
        assert [target["answer"] for target in night.json("guest", "show", "101")["targets"]] == ["no"]


def test_a_node_that_lacks_the_namespace_of_a_shared_storage_has_a_problem():
    with running(storages=True, masked=[1]) as night:
        night.cluster.wait(120)
        [problem] = problems(night)
        assert (problem["code"], problem["ids"], problem["nodes"]) == ("proxmox-lun-lost", ["proxmox:vm-01"], ["n2"])
        [subsystem] = night.cluster.get("/v1/status")["subsystems"]
        assert [namespace.get("not_visible_on") for namespace in subsystem["namespaces"]] == [["n2"], None, None, None]

"""Rescanning, resizing and retiring LUNs with three agents in virtual time. Each test uses its own LUNs."""

import json
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from agent.cli.errors import ApiError
from scripts.cluster.nodes import NotReached
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import configure
from store.replica.auth.members import Role
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes
from tests.cluster.task_cluster import TaskSite

pytestmark = pytest.mark.slow

INTACT = {"allow-list", "map", "devices"}
RETIRED_EVERYWHERE = "Retired on all nodes. You can now unmap it on the array."


@pytest.fixture(scope="module")
def cluster() -> Iterator[VirtualNodes]:
    """The admins n1 and n2, and the editor n3."""
    with tempfile.TemporaryDirectory() as directory:
        yield VirtualNodes(Path(directory), 3, roles={"n3": Role.EDITOR})


@pytest.fixture(scope="module")
def site(cluster: VirtualNodes) -> Iterator[TaskSite]:
    site = TaskSite(cluster.nodes, SimulatedSan(cluster.directory, 3, luns=12), partial(cluster.wait_for, every=1))
    site.san.write()
    with cluster.running():
        configure(cluster.run, site.san)
        site.wait_for("all hosts have applied the configuration", lambda: cluster.get("/v1/rollout")["done"])
        wait_until_healthy(site)
        yield site


def result(done: "subprocess.CompletedProcess[str]") -> Any:
    return json.loads(done.stdout)["task"]


def wait_until_healthy(site: Any) -> None:
    def settled() -> bool:
        status = site.nodes[0].get("/v1/status")
        return status["cluster_state"] == "healthy" and all(node["apply"]["state"] == "in-sync" for node in status["nodes"])

    try:
        site.wait_for("the cluster is healthy and in sync", settled, 60)
    except NotReached as error:
        error.add_note(site.nodes[0].run("status", check=False).stdout)
        raise


def count_online(viewer: VirtualNode) -> int:
    return sum(node["state"] == "online" for node in viewer.get("/v1/nodes")["nodes"])


@contextmanager
def switched_off(site: Any, node: VirtualNode) -> Iterator[None]:
    node.stop()
    try:
        site.wait_for("n1 misses the node", lambda: count_online(site.nodes[0]) == 2, 60)
        yield
    finally:
        node.start_agent()
        site.wait_for(
            "all are online", lambda: all(count_online(viewer) == 3 for viewer in site.nodes) and node.get("/readyz")["caught_up"]
        )


@contextmanager
def failed(site: Any, part: str) -> Iterator[None]:
    site.san.fail(part)
    site.san.write()
    try:
        yield
    finally:
        site.san.restore()
        site.san.write()


@contextmanager
def path_down(site: Any, node: VirtualNode, wwid: str) -> Iterator[None]:
    """Fail a LUN's first path, and then let the host see the array's changes."""
    device = site.disks(node, wwid)[0]["name"]
    node.ask_host(f"fail path {device}")
    site.san.write()
    try:
        yield
    finally:
        node.ask_host(f"reinstate path {device}")


def test_a_rescan_finds_a_new_lun_and_names_the_node_with_fewer_paths(site: Any) -> None:
    name = site.san.export()
    wwid = site.san.wwids[name]
    with failed(site, "n2-hba0"):
        assert not any(site.disks(node, wwid) for node in site.nodes)
        [found] = [lun for lun in result(site.nodes[2].run("lun", "rescan", "-o", "json"))["luns"] if lun["new"]]
    assert (found["wwid"], found["paths"], found["fewer_paths"]) == (wwid, {"n1": 4, "n2": 2, "n3": 4}, ["n2"])

    task = result(site.nodes[0].run("lun", "rescan", "--node", "n2", "-o", "json"))
    assert ([part["node"] for part in task["nodes"]], len(site.disks(site.nodes[1], wwid))) == (["n2"], 4)


def test_a_resize_waits_for_a_failed_path_and_then_grows_a_map_in_use(site: Any) -> None:
    (name, wwid), (n1, n2, _) = site.take_lun(), site.nodes
    before, site.san.mounts[name] = site.map_size(n1, wwid), "n2"
    size = site.san.grow(name)
    with path_down(site, n2, wwid):
        task = site.create("resize", lun=name)
        parts = site.wait(task, n1="done", n2="waiting", n3="done")
        assert site.disks(n2, wwid)[0]["name"] in parts["n2"]["message"]
        assert [site.map_size(node, wwid) for node in site.nodes] == [size, before, size]
        assert {disk["size_bytes"] for disk in site.disks(n2, wwid)} == {before}, "no path is rescanned while one is down"
    assert site.wait(task, n2="done")["n2"]["size_bytes"] == site.map_size(n2, wwid) == size
    assert n1.get(f"/v1/tasks/{task}")["message"] == "Resized on all nodes."
    assert "No map has grown." in n1.run("lun", "resize", name).stdout
    wait_until_healthy(site)


def test_a_resize_never_shrinks_a_map(site: Any) -> None:
    name, wwid = site.take_lun()
    before = site.map_size(site.nodes[0], wwid)
    site.san.sizes[name] = before // 2
    site.san.write()
    done = site.nodes[0].run("lun", "resize", name, "-o", "json", check=False)
    assert (done.returncode, {part["state"] for part in result(done)["nodes"]}) == (1, {"failed"})
    assert [site.map_size(node, wwid) for node in site.nodes] == [before] * 3


def test_a_cancelled_resize_does_not_continue(site: Any) -> None:
    (name, wwid), n2 = site.take_lun(), site.nodes[1]
    before = site.map_size(n2, wwid)
    site.san.grow(name)
    with path_down(site, n2, wwid):
        task = site.create("resize", lun=name)
        site.wait(task, n1="done", n2="waiting", n3="done")
        n2.run("task", "cancel", task[:6])
        assert site.wait(task, n2="skipped")["n2"]["code"] == "task-cancelled"
    assert site.map_size(n2, wwid) == before
    site.wait(site.create("resize", lun=name), n1="done", n2="done", n3="done")


def test_a_retirement_is_refused_to_an_editor_and_for_a_lun_in_use(site: Any) -> None:
    (name, wwid), (n1, _, n3) = site.take_lun(), site.nodes
    refused = n3.run("lun", "retire", name, "--yes", check=False)
    assert refused.returncode and "admin" in refused.stderr, refused

    site.san.mounts[name] = "n2"
    site.san.write()
    refused = n1.run("lun", "retire", name, "--yes", check=False)
    assert refused.returncode and "n2" in refused.stderr and f"/srv/{name}" in refused.stderr, refused
    with pytest.raises(ApiError) as caught:
        site.create("retire", lun=name, dead=True, lose_queued_writes=True)
    assert "retire-not-dead" in [caught.value.code, *(problem["code"] for problem in caught.value.problems)]

    assert wwid not in [task["wwid"] for task in n1.get("/v1/tasks")["tasks"]]
    assert [site.traces(node, wwid) for node in site.nodes] == [INTACT] * 3


def test_a_retired_lun_leaves_nothing_and_gets_no_map_after_a_scan(site: Any) -> None:
    (name, wwid), n1 = site.take_lun(), site.nodes[0]
    others = {disk["name"] for disk in json.loads(n1.ask_host("show scsi disks")) if disk["wwid"] != wwid}
    assert RETIRED_EVERYWHERE in n1.run("lun", "retire", name, "--yes").stdout
    assert not any(site.traces(node, wwid) for node in site.nodes)
    assert {disk["name"] for disk in json.loads(n1.ask_host("show scsi disks"))} == others
    wait_until_healthy(site)
    assert not any(wwid in file.read_text() for node in site.nodes for file in (node.etc / "conf.d").glob("*.conf"))

    task = site.create("rescan")
    site.wait(task, n1="done", n2="done", n3="done")
    assert [lun["retired"] for lun in n1.get(f"/v1/tasks/{task}")["luns"] if lun["wwid"] == wwid] == [True]
    assert [site.traces(node, wwid) for node in site.nodes] == [{"devices"}] * 3
    site.wait_for(
        "`lun scan` marks it", lambda: any(wwid in row and "retired" in row for row in n1.run("lun", "scan").stdout.splitlines()), 60
    )


def test_a_node_that_was_off_checks_each_retirement_again(site: Any) -> None:
    n1, _, n3 = site.nodes
    plain, added_again, cancelled, used, reused = luns = [site.take_lun() for _ in range(5)]
    with switched_off(site, n3):
        refused = n1.run("lun", "retire", plain[0], "--yes", check=False)
        assert refused.returncode and "--ignore-node n3" in refused.stderr, refused
        done = n1.run("lun", "retire", plain[0], "--yes", "--ignore-node", "n3", "-o", "json")
        assert "Not done on n3" in result(done)["message"] and "Do not unmap" in result(done)["message"]
        tasks = {plain: result(done)["id"]} | {lun: site.create("retire", lun=lun[0], ignore_nodes=["n3"]) for lun in luns[1:]}
        for task in tasks.values():
            site.wait(task, n1="done", n2="done", n3="unknown")
        n1.run("lun", "add", added_again[1], "--alias", added_again[0])
        site.post(f"/v1/tasks/{tasks[cancelled]}/cancel", {})
        site.san.mounts[used[0]] = "n3"
        site.san.reused[reused[0]] = "3600a098038314353763f505349676e35"
        site.san.write()

    site.wait(tasks[plain], n3="done")
    assert (site.traces(n3, plain[1]), n1.get(f"/v1/tasks/{tasks[plain]}")["message"]) == (set(), RETIRED_EVERYWHERE)
    assert site.wait(tasks[added_again], n3="skipped")["n3"]["code"] == "task-lun-added"
    assert site.wait(tasks[cancelled], n3="skipped")["n3"]["code"] == "task-cancelled"
    assert site.wait(tasks[used], n3="failed")["n3"]["code"] == "retire-in-use"
    assert "another disk" in " ".join(site.wait(tasks[reused], n3="done")["n3"]["notes"])
    assert site.traces(n3, added_again[1]) == INTACT
    assert site.traces(n3, used[1]) >= {"map", "devices"}  # the check that defers a removal from the allow-list needs a real host
    assert len(site.disks(n3, cancelled[1])) == len(site.disks(n3, reused[1])) == 4

    del site.san.mounts[used[0]]
    site.san.write()
    site.wait(site.create("retire", lun=used[1]), n1="done", n2="done", n3="done")
    assert site.traces(n3, used[1]) == set()
    site.wait(site.create("rescan"), n1="done", n2="done", n3="done")
    wait_until_healthy(site)
    assert [site.traces(node, added_again[1]) for node in site.nodes] == [INTACT] * 3


def test_a_dead_lun_fails_its_io_across_applies_until_its_users_are_gone(site: Any) -> None:
    (name, wwid), (n1, n2, _) = site.take_lun(), site.nodes
    site.san.mounts[name] = "n2"
    with failed(site, name):
        refused = n1.run("lun", "retire", name, "--dead", "--yes", check=False)
        assert refused.returncode and "--lose-queued-writes" in refused.stderr, refused
        site.san.unmap(name)
    assert site.queues(n2, wwid)

    done = n1.run("lun", "retire", name, "--dead", "--yes", "--no-wait", "-o", "json")
    assert f"/srv/{name}" in done.stderr, "the plan lists the users that get I/O errors"
    task = result(done)["id"]
    assert f"/srv/{name}" in site.wait(task, n1="done", n2="waiting", n3="done")["n2"]["message"]
    assert not site.queues(n2, wwid) and not site.disks(n2, wwid)
    status = " ".join(n1.run("status", check=False).stdout.split())
    assert f"task {task}" in status and "fuser" not in status and "add path" not in status, status
    details = " ".join(n1.run("status", n1.get("/v1/status")["problems"][0]["id"]).stdout.split())
    assert f"`umount --all-targets /dev/mapper/{name}`" in details, details

    n1.run("defaults", "set", "no-path-retry=18")
    site.wait_for("n2 has applied the change", lambda: "no_path_retry 18" in n2.ask_host("show config local").replace('"', ""), 60)
    n1.run("config", "rollout", "--wait")
    assert not site.queues(n2, wwid)

    del site.san.mounts[name]
    site.san.write()
    site.wait(task, n2="done")
    assert not any(site.traces(node, wwid) for node in site.nodes)
    wait_until_healthy(site)


def test_a_node_in_monitor_mode_lists_commands_and_notices_their_effect(cluster: VirtualNodes, site: Any) -> None:
    (name, wwid), n3 = site.take_lun(), site.nodes[2]
    with switched_off(site, n3):
        cluster._settings["n3"] = cluster._settings["n3"].with_mode("monitor")
    before, size, disks = site.map_size(n3, wwid), site.san.grow(name), site.disks(n3, wwid)
    site.san.write()

    task = site.create("resize", lun=name)
    rescan, resize = site.wait(task, n1="done", n2="done", n3="manual")["n3"]["commands"]
    assert all(f"/sys/block/{disk['name']}/device/rescan" in rescan for disk in disks) and resize == f"multipathd resize map {name}"
    assert (site.map_size(n3, wwid), site.disks(n3, wwid)) == (before, disks)
    for disk in disks:
        n3.ask_host(f"scsi rescan {disk['name']} {disk['instance']}")
    n3.ask_host(f"resize map {name}")
    assert site.wait(task, n3="done")["n3"]["size_bytes"] == size

    task = site.create("retire", lun=name)
    disallow, remove = site.wait(task, n1="done", n2="done", n3="manual")["n3"]["commands"]
    assert disallow == f"multipath -w {wwid}" and remove.startswith(f"multipathd del map {name} && ")
    assert site.traces(n3, wwid) == INTACT
    (n3.etc / "wwids").write_text((n3.etc / "wwids").read_text().replace(f"/{wwid}/", f"#{wwid}/"))
    n3.ask_host(f"del map {name}")
    for disk in disks:
        n3.ask_host(f"scsi delete {disk['name']} {disk['instance']}")
    site.wait(task, n3="done")

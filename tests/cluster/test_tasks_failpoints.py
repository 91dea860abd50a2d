"""Killing an agent at each failpoint of a task. Each restart resumes the same task, and is killed at the next failpoint."""

import contextlib
import signal
from collections.abc import Sequence
from typing import Any

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import Node, wait_for
from scripts.cluster.patience import patient
from store.failpoints import FAILPOINTS

pytestmark = pytest.mark.slow

RESCAN = ("task.rescan.recorded", "task.rescan.scanned")
RESIZE = ("task.resize.recorded", "task.resize.rescanned", "task.resize.map_resized", "task.resize.path_added")
RETIRE = ("task.retire.recorded", "task.retire.disallowed", "task.retire.map_removed", "task.retire.devices_deleted")
DEAD = ("task.retire.queueing_recorded", "task.retire.queueing_ended", "task.retire.path_dropped")
REVIVED = "task.retire.revived"
NEEDS_LVM = "task.resize.volume_resized"
"""A simulated host has no LVM. tests/apply/tasks interrupts this step."""


@pytest.fixture(scope="module")
def site(task_cluster: Any) -> Any:
    """A single node, which therefore has no peer to tell it about the task."""
    return task_cluster(luns=3)


def test_every_failpoint_of_a_task_is_driven() -> None:
    assert {*RESCAN, *RESIZE, *RETIRE, *DEAD, REVIVED, NEEDS_LVM} == {name for name in FAILPOINTS if name.startswith("task.")}


def wait_for_kill(node: Node, failpoint: str) -> None:
    assert node.agent is not None
    try:
        assert node.agent.wait(patient(120)) == -signal.SIGKILL, f"the agent ended before {failpoint}"
    finally:
        node.stop()


def crash_through(site: Any, failpoints: Sequence[str], operation: str, **request: object) -> str:
    """Create a task, let the agent die at each failpoint in turn, and start it again. Return the task's ID."""
    [node] = site.nodes
    earlier = {task["id"] for task in node.get("/v1/tasks")["tasks"]}
    node.stop()
    node.start_agent({"PATHMESH_FAILPOINT": failpoints[0]})
    wait_for("the node reports its maps", lambda: node.get("/v1/nodes/n1/maps")["maps"], 60)
    with contextlib.suppress(OSError):  # the agent may die before it replies
        site.create(operation, **request)
    wait_for_kill(node, failpoints[0])
    for failpoint in failpoints[1:]:
        node.start_agent({"PATHMESH_FAILPOINT": failpoint}, wait=False)
        wait_for_kill(node, failpoint)
    node.start_agent()
    created = {task["id"] for task in node.get("/v1/tasks")["tasks"]} - earlier
    with judging_writes():
        assert len(created) == 1
    return str(created.pop())


def test_a_rescan_still_knows_which_lun_is_new(site: Any) -> None:
    name = site.san.export()
    site.san.write()
    task = crash_through(site, RESCAN, "rescan")
    site.wait(task, n1="done")
    assert [lun["wwid"] for lun in site.nodes[0].get(f"/v1/tasks/{task}")["luns"] if lun["new"]] == [site.san.wwids[name]]


def test_a_resize_grows_the_map_and_adds_the_path_that_was_left_out(site: Any) -> None:
    (name, wwid), [node] = site.take_lun(), site.nodes
    size = site.san.grow(name)
    site.san.write()
    node.ask_host("scsi delete {name} {instance}".format_map(site.disks(node, wwid)[0]))
    node.ask_host("scsi scan")
    assert site.disks(node, wwid)[0]["holders"] == []

    assert "has grown" in site.wait(crash_through(site, RESIZE, "resize", lun=name), n1="done")["n1"]["message"]
    assert (site.map_size(node, wwid), site.queues(node, wwid)) == (size, True)
    assert [(disk["size_bytes"], disk["holders"]) for disk in site.disks(node, wwid)] == [(size, [f"mpath-{wwid}"])] * 4


def test_a_retirement_removes_its_lun_and_no_other(site: Any) -> None:
    (name, wwid), [node] = site.take_lun(), site.nodes
    others = {other: site.traces(node, other) for other in site.san.wwids.values() if other != wwid}
    site.wait(crash_through(site, RETIRE, "retire", lun=name), n1="done")
    wait_for("the node is in sync", lambda: node.get("/v1/status")["nodes"][0]["apply"]["state"] == "in-sync", 60)
    assert site.traces(node, wwid) == set()
    with judging_writes():
        assert {other: site.traces(node, other) for other in others} == others


def test_a_dead_lun_stops_queueing_and_queues_again_if_it_returns(site: Any) -> None:
    (name, wwid), [node] = site.take_lun(), site.nodes
    site.san.mounts[name] = "n1"
    site.san.unmap(name)
    site.san.write()
    task = crash_through(site, DEAD, "retire", lun=name, dead=True)
    assert site.wait(task, n1="waiting")["n1"]["code"] == "retire-users-remain"
    assert not site.queues(node, wwid)

    node.stop()
    site.san.unmapped.remove(name)
    site.san.write()
    wait_for("a scan finds the LUN again", lambda: node.ask_host("scsi scan") and len(site.disks(node, wwid)) == 4)
    node.start_agent({"PATHMESH_FAILPOINT": REVIVED}, wait=False)
    wait_for_kill(node, REVIVED)
    node.start_agent()
    assert site.wait(task, n1="failed")["n1"]["code"] == "retire-not-dead"
    wait_for("the map queues again", lambda: site.queues(node, wwid))
    assert [disk["holders"] for disk in site.disks(node, wwid)] == [[f"mpath-{wwid}"]] * 4

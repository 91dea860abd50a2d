"""Tasks together with apply and health, on an agent with a simulated host."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.context import Outcome, TaskContext
from scripts.cluster.nodes import wait_for
from tests.agent.host.tasks.hosted_agent import DATA, OTHER, SIZE, SPARE, HostedAgent, lun_file
from tests.support.nodes import LiveNode, make_settings


@pytest.fixture
def agent(tmp_path: Path) -> Iterator[HostedAgent]:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=lun_file()) as node:
        agent = HostedAgent(node)
        agent.add(DATA, alias="data", no_path_retry="queue")
        wait_for("the map exists", lambda: node.applied() and "data" in agent.maps() and node.get("/v1/status")["luns"])
        yield agent


def test_a_retired_lun_leaves_nothing_behind_and_is_marked_until_it_is_added_again(agent: HostedAgent) -> None:
    agent.wait_until(agent.start("retire", lun="data"), "done")
    wait_for("the files are gone", lambda: not [*(agent.etc / "conf.d").iterdir()])
    agent.settle()
    assert DATA not in agent.managed_text() and "data" not in agent.maps() and agent.problems() == []

    def marks() -> dict[str, bool]:
        return {lun["wwid"]: lun.get("retired", False) for lun in agent.node.get("/v1/luns/scan")["luns"]}

    agent.wait_until(agent.start("rescan"), "done")
    wait_for("the LUN is marked", lambda: marks() == {DATA: True, OTHER: False, SPARE: False})
    agent.add(DATA)
    wait_for("the LUN has a map again", lambda: DATA in agent.maps())
    assert agent.node.write("DELETE", f"/v1/config/wwids/{DATA}").status == 200
    wait_for("the mark is gone", lambda: marks().get(DATA) is False)


def test_a_resize_runs_while_an_apply_waits_for_it(agent: HostedAgent) -> None:
    agent.set_luns(f"array_size_bytes = {2 * SIZE}")
    [disk] = [disk for disk in agent.node.run(agent.node.node.host.tasks._host.devices.disks()) if disk.name == "sda"]
    agent.node.ask_host(f"scsi rescan sda {disk.instance}")
    agent.add(OTHER, alias="other")
    wait_for("the apply waits", lambda: [error["code"] for error in agent.node.apply()["errors"]] == ["map-at-risk"])
    assert agent.wait_until(agent.start("resize", lun="data"), "done")["size_bytes"] == 2 * SIZE
    agent.settle()
    assert agent.maps()["data"] == "128M on" and "other" in agent.maps()
    wait_for("no problem is left", lambda: agent.problems() == [])


def test_a_dead_lun_keeps_its_name_and_does_not_queue_again_while_it_has_users(agent: HostedAgent) -> None:
    agent.add(OTHER, alias="other")
    agent.set_luns("open = true\nunmapped = true")
    wait_for("I/O hangs", lambda: "io-hangs" in agent.problems())
    task_id = agent.start("retire", lun="data", dead=True)
    assert agent.wait_until(task_id, "waiting")["step"] == "wait for users"
    agent.add(SPARE, alias="spare")
    wait_for("the other LUN is applied", lambda: "spare" in agent.maps())
    agent.settle()
    assert agent.maps()["data"].endswith(" off") and f"/{DATA}/" in agent.managed_text()
    agent.set_luns("unmapped = true")
    agent.wait_until(task_id, "done")
    wait_for("the LUN's section is gone", lambda: DATA not in agent.managed_text())
    agent.settle()
    assert agent.maps().keys() == {"other", "spare"} and agent.problems() == []


def test_a_purge_does_not_wait_for_a_retirement(agent: HostedAgent, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent.node.node.host.tasks, "_perform", waits)
    task_id = agent.start("retire", lun="data")
    agent.wait_until(task_id, "waiting")
    agent.settle()
    assert agent.maps()["data"] == "64M on" and agent.problems() == []
    agent.node.run(agent.node.node.departure.leave(purge=True, wait_seconds=10, reason=""))
    assert DATA not in agent.managed_text() and not [*(agent.etc / "conf.d").iterdir()]


def test_after_a_cancellation_the_lun_is_removed_like_any_other(agent: HostedAgent, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent.node.node.host.tasks, "_perform", waits)
    task_id = agent.start("retire", lun="data")
    agent.wait_until(task_id, "waiting")
    assert agent.node.ask("POST", f"/v1/tasks/{task_id}/cancel", {}).status == 200
    assert agent.wait_until(task_id, "skipped")["code"] == "task-cancelled"
    wait_for("the LUN is removed from the files", lambda: DATA not in agent.managed_text())
    monkeypatch.undo()
    agent.wait_until(agent.start("retire", lun=DATA), "done")


async def waits(_: TaskContext) -> Outcome:
    return Outcome(StepState.WAITING, TaskProgress(step="check"))

"""New tasks on an agent that was restored from a backup, and has not completed an apply since."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.backup import create_backup
from agent.base.statedir.bootstrap import init_cluster
from agent.base.statedir.restore import restore_node
from scripts.cluster.nodes import wait_for
from tests.agent.host.tasks.hosted_agent import DATA, OTHER, SPARE, HostedAgent, lun_file
from tests.support.nodes import LiveNode, make_settings

pytestmark = pytest.mark.slow


@pytest.fixture
def restored(tmp_path: Path) -> Any:
    """Return the settings of a node that has lost the edit which added the LUN `other`."""
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=lun_file()) as node:
        agent = HostedAgent(node)
        agent.add(DATA, alias="data", no_path_retry="queue")
        agent.add(SPARE, alias="spare")
        create_backup(settings, tmp_path / "backup")
        agent.add(OTHER, alias="other")
        agent.settle()
    restore_node(settings, tmp_path / "backup")
    return settings


def test_a_dead_lun_is_retired_while_the_apply_waits(restored: Any) -> None:
    with LiveNode(restored, luns=lun_file()) as node:
        agent = HostedAgent(node)
        agent.set_luns("open = true\nunmapped = true")
        wait_for("the apply waits", lambda: "prune-deferred" in str(node.apply()))
        task_id = agent.start("retire", lun="data", dead=True)
        assert agent.wait_until(task_id, "waiting")["step"] == "wait for users"
        agent.set_luns("unmapped = true")
        agent.wait_until(task_id, "done")
        assert node.apply()["applied"] is None
        assert "data" not in agent.maps() and f"/{DATA}/" not in agent.managed_text()
        assert f"/{OTHER}/" in agent.managed_text(), "a task must not permit other removals"


def test_a_dead_lun_is_retired_while_the_apply_waits_for_its_stale_paths(restored: Any) -> None:
    with LiveNode(restored, luns=lun_file()) as node:
        agent = HostedAgent(node)
        agent.set_luns("open = true\nunmapped = true")
        agent.add(OTHER, alias="other")
        agent.add(OTHER[:-1] + "f", alias="new")
        [error] = node.ask("POST", "/v1/apply").json["apply"]["errors"]
        assert error["code"] == "map-at-risk" and "--dead" in error["hint"]
        agent.wait_until(agent.start("retire", lun="data", dead=True), "waiting")
        wait_for("the apply continues", lambda: '"new"' in agent.managed_text())


def test_a_node_in_monitor_mode_takes_part(restored: Any) -> None:
    settings = replace(restored, multipath=replace(restored.multipath, mode="monitor"))
    with LiveNode(settings, luns=lun_file()) as node:
        task_id = HostedAgent(node).start("retire", lun="data")
        assert HostedAgent(node).wait_until(task_id, "manual")["commands"]


def test_a_restart_continues_a_new_task_and_another_restore_ends_it(restored: Any, tmp_path: Path) -> None:
    with LiveNode(restored, luns=lun_file()) as node:
        HostedAgent(node).set_luns("open = true\nunmapped = true")
        task_id = HostedAgent(node).start("retire", lun="data", dead=True)
        HostedAgent(node).wait_until(task_id, "waiting")
    create_backup(restored, tmp_path / "second")
    with LiveNode(restored, luns=lun_file("unmapped = true")) as node:
        HostedAgent(node).wait_until(task_id, "done")
        assert f"/{OTHER}/" in HostedAgent(node).managed_text()
    restore_node(restored, tmp_path / "second")
    with LiveNode(restored, luns=lun_file()) as node:
        assert HostedAgent(node).wait_until(task_id, "skipped")["code"] == "task-restored"

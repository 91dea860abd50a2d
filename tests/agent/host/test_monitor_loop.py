"""A node in monitor mode: it leaves its host alone, refuses requests to change it, and is never behind or failed."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from apply.cells.apply_outcome import ApplyDetail
from apply.multipathd.client import Conversation, MultipathdClient
from scripts.cluster.nodes import wait_for
from store.errors import MonitorModeError
from store.health.cells import MULTIPATH_APPLY
from tests.support.nodes import LiveNode, make_settings

WWID = "360014050000000100004000800000000"
OTHER = "360014050000000100004000800000001"


def files_of(directory: Path) -> dict[Path, tuple[bytes, int]]:
    """Return the content and modification time of everything in a directory. A file that was created and removed changes its parent."""
    return {path: (path.read_bytes() if path.is_file() else b"", path.stat().st_mtime_ns) for path in (directory, *directory.rglob("*"))}


def in_mode(settings: Any, mode: str) -> Any:
    return replace(settings, multipath=replace(settings.multipath, mode=mode))


def add_lun(node: Any, wwid: str, alias: str) -> None:
    assert node.write("POST", "/v1/config/wwids", {"wwid": wwid, "options": {"alias": alias}}).status == 200


def findings(node: Any) -> dict[str, Any]:
    return {finding["code"]: finding for finding in node.get("/v1/status")["findings"]}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """Yield a node with a configured LUN that has paths but no map. Assert afterwards that the host was only read."""
    settings = make_settings(tmp_path_factory.mktemp("monitor"), multipath={"mode": "monitor"})
    init_cluster(settings, "n1", "san")
    commands, ask = [], Conversation.ask
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Conversation, "ask", lambda self, command: commands.append((self._socket, command)) or ask(self, command))
        with LiveNode(settings, luns=(WWID,)) as node:
            before = files_of(settings.multipath.etc_dir)
            assert node.write("PATCH", "/v1/config/defaults", {"set": {"learn-window": "0"}}).status == 200
            add_lun(node, WWID, "data")
            assert node.write("POST", "/v1/config/storages", {"id": "san", "type": "multipath", "options": {}}).status == 200
            wait_for("the missing map is reported", lambda: "not-assembled" in findings(node))
            yield node
    assert files_of(settings.multipath.etc_dir) == before
    assert {command.split()[0] for socket, command in commands if socket == settings.multipath.socket} == {"show"}


def test_a_configured_lun_is_expected_and_the_hint_needs_no_apply(node: Any) -> None:
    assert f"`multipath -a {WWID}`" in findings(node)["not-assembled"]["hint"]
    assert node.get("/v1/status")["luns"][0]["nodes"]["n1"]["state"] == "missing"


def test_the_mode_is_shown(node: Any) -> None:
    [entry] = node.get("/v1/nodes")["nodes"]
    assert (entry["mode"], entry["apply"]["state"], entry["apply"]["errors"]) == ("monitor", "monitor", [])
    assert b'pathmesh_node_monitor_mode{cluster="san",node="n1"} 1.0' in node.ask("GET", "/metrics").body


def test_a_rollout_does_not_wait(node: Any) -> None:
    rollout = node.get("/v1/rollout")
    assert rollout["done"] and [(entry["state"], entry["code"]) for entry in rollout["nodes"]] == [("not-applicable", "monitor-mode")]


def test_peers_see_a_healthy_cell_whose_clock_covers_every_change(node: Any) -> None:
    def reported() -> bool:
        cell = node.node.view.cell("n1", MULTIPATH_APPLY, "config")
        clock = {actor.hex(): counter for actor, counter in node.node.view.config.clock.items()}
        return (cell.state, tuple(cell.reasons), cell.read(ApplyDetail).applied_clock) == ("healthy", (), clock)

    wait_for("the cell is current", lambda: node.call(reported))


def test_render_shows_what_managing_would_change(node: Any) -> None:
    preview = node.get("/v1/render")
    assert '+\t\talias "data"' in preview["diff"]
    assert (preview["mode"], preview["allow_list"]["append"], preview["maps"]["made"]) == ("monitor", [WWID], [WWID])


def test_the_preview_of_a_change_lists_no_files_for_the_node(node: Any) -> None:
    answer = node.write("DELETE", "/v1/overrides?dry_run=true&preview=true", of="/v1/overrides")
    assert answer.json["preview"]["nodes"] == []


@pytest.mark.parametrize(
    ("path", "body"),
    [("/v1/apply", None), ("/v1/apply/force", None), ("/v1/leave", {"purge": True}), ("/v1/leave?dry_run=true", {"purge": True})],
)
def test_a_request_to_change_the_host_is_refused(node: Any, path: str, body: Any) -> None:
    answer = node.ask("POST", path, body)
    assert (answer.status, answer.json["code"]) == (403, "monitor-mode") and answer.json["hint"]
    assert not node.node.departure.left


def test_lvm_operations_are_refused(node: Any) -> None:
    storage = {"id": "vg", "type": "lvm", "options": {"vgname": "vg"}}
    assert node.write("POST", "/v1/config/storages", storage).status == 200
    actions = node.node.host.storages
    for action in (actions.activate("vg", everything=True), actions.deactivate("vg"), actions.create_group("vg", dry_run=True)):
        with pytest.raises(MonitorModeError):
            node.run(action)


def test_the_lowest_layers_refuse_changes_too(node: Any) -> None:
    reconciler, programs = node.node.host.apply_loop._reconciler, node.node.host._access.programs
    for change in (reconciler.recover(), reconciler.converge(None), programs.run_modifying("true", seconds=5)):
        with pytest.raises(MonitorModeError):
            node.run(change)
    assert node.run(programs.run("true", seconds=20)).status == 0


@pytest.mark.anyio
@pytest.mark.parametrize("command", ["reconfigure", "add map data", "del map data", "fail path sda", "disablequeueing maps", "shutdown"])
async def test_a_read_only_client_does_not_send_a_modifying_command(tmp_path: Path, command: str) -> None:
    with pytest.raises(MonitorModeError, match=command):
        await MultipathdClient(str(tmp_path / "none"), tmp_path, read_only=True).ask(command)


def test_a_daemon_that_never_answered_is_reported(tmp_path: Path) -> None:
    settings = make_settings(tmp_path, multipath={"mode": "monitor"})
    settings.multipath.program.touch()
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, host=True) as node:
        wait_for("the daemon is reported", lambda: "daemon-down" in findings(node) and node.apply()["errors"])
        assert (node.apply()["state"], node.get("/v1/status")["cluster_state"]) == ("monitor", "unknown")


def test_earlier_files_stay_until_the_node_manages_again(tmp_path: Path) -> None:
    settings, luns = make_settings(tmp_path), (WWID, OTHER)
    etc = settings.multipath.etc_dir
    drop_in, leftover = etc / "conf.d" / "90-pathmesh.conf", etc / "conf.d" / "90-pathmesh.conf.0.tmp"
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=luns) as node:
        add_lun(node, WWID, "first")
        wait_for("the LUN is applied", lambda: node.applied() and drop_in.exists())
    leftover.write_text("of an apply that crashed")
    with LiveNode(in_mode(settings, "monitor"), luns=luns) as node:
        before = files_of(etc)
        node.clear()
        wait_for("the empty configuration is seen", lambda: node.apply()["desired"] == node.node.view.config.apply_digest)
        assert "-\t\talias" in node.get("/v1/render")["diff"]
        advice, *_ = node.get("/v1/doctor")["recommendations"]
        assert all(str(path) in advice["message"] for path in (drop_in, leftover, etc / "pathmesh-written.json"))
        add_lun(node, OTHER, "second")
        wait_for("the change is seen", lambda: node.apply()["desired"] == node.node.view.config.apply_digest)
    assert files_of(etc) == before
    with LiveNode(in_mode(settings, "manage"), luns=luns) as node:
        wait_for("the configuration is applied", lambda: node.applied() and "second" in drop_in.read_text())
        assert not leftover.exists() and node.get("/v1/nodes")["nodes"][0]["mode"] == "manage"

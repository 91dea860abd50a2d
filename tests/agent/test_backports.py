"""A node whose multipathd has back-ported keywords, as on RHEL 8, writes them only after the admin has raised the level."""

from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir import bootstrap
from apply.multipathd.control import DaemonControl
from scripts.cluster.nodes import wait_for
from tests.agent.mixed_versions import A, Peer, in_effect
from tests.support.nodes import LiveNode, make_settings

LUN = f'[[lun]]\nwwid = "{A}"\nvendor = "LAB"\nproduct = "SANDISK1"\nrev = "4.0"\nsize_bytes = 67108864\n[[lun.path]]\ndev = "sda"\n'
RHEL_8 = 'release = "0.8.4"\nbackports = "recheck_wwid eh_deadline"\n'


@pytest.fixture
def settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    settings = make_settings(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(bootstrap, "MAX_LEVEL", 5)
        bootstrap.init_cluster(settings, "n1", "san")
    return settings


def configure(node: Any, main_file: Path) -> list[dict[str, str]]:
    """Add a LUN and `eh-deadline`, wait until they are applied, and return the warnings about the option."""
    assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": {}}).status == 200
    wait_for("the LUN is applied", lambda: node.applied() and main_file.exists())
    wait_for("the back-ports are reported", lambda: node.call(lambda: node.node.writer.hosts.node_tools()[0].backports is not None))
    warnings: list[dict[str, str]] = node.write("PATCH", "/v1/config/defaults", {"set": {"eh-deadline": "10"}}).json["warnings"]
    wait_for("the option is applied", lambda: node.applied(allow_notes=True))
    return [warning for warning in warnings if warning["code"] == "unsupported-option"]


def dry_run(node: Any) -> list[str]:
    warnings = node.ask("PUT", "/v1/cluster/level?dry_run=true", {"level": 6}).json["changes"]["warnings"]
    return [warning["message"] for warning in warnings if warning["code"] == "backported-options"]


def test_back_ports_are_written_once_all_nodes_support_the_level(settings: Any) -> None:
    main_file = settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    with LiveNode(settings, luns=RHEL_8 + LUN) as node:
        [warning] = configure(node, main_file)
        assert "--raise 6" in warning["hint"] and "--raise 6" in node.get("/v1/render")["skipped"][0]["hint"]

        peer = Peer(node)
        peer.join()
        peer.greet()
        peer.report(5, epoch=1)
        wait_for("the older peer has reported", lambda: node.get("/v1/cluster/level")["members"][1]["level"] == 5)
        assert node.ask("PUT", "/v1/cluster/level", {"level": 6}).json["code"] == "level-not-spoken"
        assert node.ask("DELETE", "/v1/members/n2").status == 200

        [message] = dry_run(node)
        assert "on n1" in message and "eh-deadline, recheck-wwid" in message and "boot disk" in message
        assert "recheck_wwid" not in main_file.read_text() and "eh_deadline" not in main_file.read_text()

        assert node.ask("PUT", "/v1/cluster/level", {"level": 6}).status == 200
        wait_for("the default is in effect", lambda: node.applied() and in_effect(node) == "yes")
        assert "eh_deadline" in main_file.read_text() and node.get("/v1/render")["diff"] == ""
        assert "unsupported-option" not in str(node.write("PATCH", "/v1/config/defaults", {"set": {"eh-deadline": "20"}}).json["warnings"])


@pytest.mark.parametrize("release", ["0.8.4", "0.9.4"])
def test_the_level_does_not_touch_a_host_without_back_ports(settings: Any, monkeypatch: pytest.MonkeyPatch, release: str) -> None:
    main_file = settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    with LiveNode(settings, luns=f'release = "{release}"\n{LUN}') as node:
        assert len(configure(node, main_file)) == (release == "0.8.4")
        assert dry_run(node) == []
        before, digest = (main_file.read_bytes(), main_file.stat().st_mtime_ns), node.apply()["applied"]
        reconfigures = []

        async def record(daemon: DaemonControl) -> None:
            reconfigures.append(daemon)

        monkeypatch.setattr(DaemonControl, "reconfigure", record)
        assert node.ask("PUT", "/v1/cluster/level", {"level": 6}).status == 200
        wait_for("the level is applied", lambda: node.applied(allow_notes=True) and node.apply()["applied"] != digest)
        assert (main_file.read_bytes(), main_file.stat().st_mtime_ns) == before and not reconfigures

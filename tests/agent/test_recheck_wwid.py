"""An upgraded node with a simulated multipathd gets `recheck_wwid yes` only when the admin raises the level."""

from pathlib import Path

import pytest

from agent.base.statedir import bootstrap
from scripts.cluster.nodes import wait_for
from tests.agent.mixed_versions import A, Peer, in_effect
from tests.support.nodes import LiveNode, make_settings


def test_it_is_recommended_at_level_3_and_applied_at_level_4(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = make_settings(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(bootstrap, "MAX_LEVEL", 3)
        bootstrap.init_cluster(settings, "n1", "san")
    main_file = settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    with LiveNode(settings, luns=(A,)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": {}}).status == 200
        wait_for("the LUN is applied", lambda: node.applied() and main_file.exists() and in_effect(node) == "no")
        doctor = node.get("/v1/doctor")
        assert doctor["recommendations"][0]["code"] == "recheck-wwid-off"
        assert "recheck" not in str([doctor["findings"], node.get("/v1/status")["findings"]])

        peer = Peer(node)
        peer.join()
        peer.greet()
        peer.report(3, epoch=1)
        wait_for("the older peer has reported", lambda: node.get("/v1/cluster/level")["members"][1]["level"] == 3)
        assert node.ask("PUT", "/v1/cluster/level", {"level": 4}).json["code"] == "level-not-spoken"
        assert node.ask("DELETE", "/v1/members/n2").status == 200

        [warning] = node.ask("PUT", "/v1/cluster/level?dry_run=true", {"level": 4}).json["changes"]["warnings"]
        assert warning["code"] == "recheck-wwid-default" and "whole host" in warning["message"]
        assert "recheck_wwid" not in main_file.read_text()

        assert node.ask("PUT", "/v1/cluster/level", {"level": 4}).status == 200
        wait_for("the default is in effect", lambda: node.applied() and in_effect(node) == "yes")
        assert "recheck-wwid-off" not in str(node.get("/v1/doctor"))

        for own_file in (main_file.with_name("10-own.conf"), main_file.with_name("99-own.conf")):
            own_file.write_text("defaults {\n\trecheck_wwid no\n}\n")
            assert node.run(node.node.host.apply_loop.apply_now())["state"] == "in-sync"
            assert in_effect(node) == "no" and node.get("/v1/render")["diff"] == ""
            own_file.unlink()
            assert node.run(node.node.host.apply_loop.apply_now())["state"] == "in-sync" and in_effect(node) == "yes"

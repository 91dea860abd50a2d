"""A node whose CSI driver needs `find_multipaths no`: new volumes get maps, and previews and `lun rm` reflect the host's value."""

from pathlib import Path

from agent.api.operations.cluster import _render_for_node
from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

FIXED, VOLUME = "360014050000000100004000800000000", "3600a0980383030300000000000000a02"


def test_a_volume_gets_its_map_after_the_first_change_until_the_setting_pins_strict(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    conf_dir, luns = settings.multipath.etc_dir / "conf.d", tmp_path / "luns.toml"
    conf_dir.mkdir(parents=True)
    (conf_dir / "10-csi.conf").write_text("defaults {\n\tfind_multipaths no\n}\n")
    with LiveNode(settings, luns=(FIXED,)) as node:
        assert node.write("POST", "/v1/config/wwids", {"wwid": FIXED, "options": {}}).status == 200
        wait_for("the node reports its choice", lambda: [note["code"] for note in node.apply()["notes"]] == ["find-multipaths-host"])
        wait_for("other nodes can know it", lambda: node.node.view.node_facts("n1").keeps_find_multipaths)
        staged = luns.with_suffix(".new")
        staged.write_text(luns.read_text() + luns.read_text().replace(FIXED, VOLUME).replace('"sda"', '"sdb"'))
        staged.replace(luns)
        wait_for("the volume has a map", lambda: VOLUME in node.ask_host("show maps"))

        local, remote = node.get("/v1/render"), node.run(_render_for_node(node.node.view, "n1"))
        assert local["diff"] == "" and local["files"] == remote["files"] and "find_multipaths" not in str(local["files"])
        assert not [finding for finding in node.get("/v1/status")["findings"] if "find-multipaths" in finding["code"]]
        removal = node.write("POST", "/v1/config/edits?dry_run=true", {"changes": [{"key": f"wwid/{FIXED}", "remove": True}]})
        assert "On n1, the host's own find_multipaths applies, so the map may stay" in str(removal.json["warnings"]), removal

    with LiveNode(make_settings(tmp_path, multipath={"find_multipaths": "strict"}), luns=(FIXED,)) as node:
        wait_for("strict is in effect", lambda: 'find_multipaths "strict"' in node.ask_host("show config local") and node.applied())

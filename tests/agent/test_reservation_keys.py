"""A whole node whose map is registered with its reservation key: no edit changes that key on the host."""

from pathlib import Path

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

A = "360014050000000100004000800000000"


def test_a_registered_map_keeps_its_key_until_it_is_unregistered(tmp_path: Path) -> None:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    main = settings.multipath.etc_dir / "conf.d" / "90-pathmesh.conf"
    with LiveNode(settings, luns=(A,)) as node:
        options = {"alias": "pool-a", "reservation-key": "0x1"}
        assert node.write("POST", "/v1/config/wwids", {"wwid": A, "options": options}).status == 200
        wait_for("it is applied", lambda: node.applied() and 'reservation_key "0x1"' in main.read_text())
        assert node.ask_host("setprstatus map pool-a") == "ok\n"

        before = main.read_bytes()
        assert node.write("PATCH", f"/v1/config/wwids/{A}", {"set": {"reservation-key": "0x2"}}).status == 200
        wait_for("it is refused", lambda: node.apply()["state"] == "failed")
        assert [error["code"] for error in node.apply()["errors"]] == ["key-registered"] and main.read_bytes() == before

        assert node.ask_host("unsetprstatus map pool-a") == "ok\n"
        assert node.ask("POST", "/v1/apply").status == 200
        wait_for("it is applied", lambda: node.applied() and 'reservation_key "0x2"' in main.read_text())

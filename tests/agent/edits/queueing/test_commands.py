"""The commands' notes about kept queueing, on two complete agents in virtual time."""

import json

import pytest

from agent.base.settings.schema import STANDALONE_FILE
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

DB, ROOT = (f"3600140500000000a000000000000000{n}" for n in (1, 2))
VENDOR_SECTION = 'devices {\n device {\n vendor "LAB"\n product "SAN"\n no_path_retry 5\n flush_on_last_del yes\n }\n}\n'


def connect(node, db_state):
    """Give the host a data LUN and a root disk, each with one path."""
    text = ""
    for number, (wwid, mount, state) in enumerate([(DB, "/srv", db_state), (ROOT, "/", "ready")]):
        text += f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nsize_bytes = 67108864\nmount = "{mount}"\n'
        text += f'[[lun.path]]\ndev = "sd{"ab"[number]}"\nhcil = "0:0:0:{number}"\nstate = "{state}"\n'
    node.luns.write_text(text)


def test_the_write_the_rollout_and_the_lun_name_the_same_unmanaged_maps():
    with virtual_nodes(1) as cluster:
        [node] = cluster.nodes
        connect(node, "ready")
        node._settings.simulated_root.mkdir(exist_ok=True)
        (node._settings.simulated_root / STANDALONE_FILE).touch()
        (node.etc / "wwids").write_text(f"/{DB}/\n/{ROOT}/\n")
        (node.etc / "conf.d/local.conf").write_text("defaults {\n no_path_retry queue\n}\n")
        with cluster.running():
            cluster.wait(15)
            connect(node, "faulty")
            cluster.wait(30)
            written = node.run("overrides", "set", "-", stdin=VENDOR_SECTION).stderr
            cluster.wait(15)

            [status] = json.loads(node.run("config", "rollout", "--json").stdout)["nodes"]
            assert (status["state"], status["code"]) == ("applied", "queueing-kept")
            assert DB in status["message"] and ROOT in status["message"]
            for wwid, fails_io in ((DB, True), (ROOT, False)):
                health = cluster.get(f"/v1/luns/{wwid}")
                [note] = [finding for finding in health["findings"] if finding["code"] == "queueing-kept"]
                assert note["severity"] == "info" and note["message"] in written
                assert any(step["role"] == "loses-data" for step in note["steps"]) == fails_io
                kept = {item["option"]: item["value"] for item in health["values"] if item["source"] == "queueing-kept"}
                assert kept == {"no-path-retry": "queue", "flush-on-last-del": "no"}

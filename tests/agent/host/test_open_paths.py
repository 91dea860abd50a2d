"""A new LUN whose path device a guest has open, on a complete agent in virtual time."""

import json

import pytest

from agent.base.settings.schema import STANDALONE_FILE
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

A = "3600140500000000a0000000000000001"
B = "3600140500000000b0000000000000002"


def lun(wwid, dev, number, users=""):
    head = f'[[lun]]\nwwid = "{wwid}"\nvendor = "LAB"\nproduct = "SAN"\nrev = "1"\nsize_bytes = 67108864\n'
    return f'{head}{users}\n[[lun.path]]\ndev = "{dev}"\nhcil = "0:0:0:{number}"\n'


def names(node):
    return {mpath["name"] for mpath in json.loads(node.ask_host("show maps json"))["maps"]}


def test_only_that_lun_waits_and_gets_its_map_after_the_guest_has_stopped():
    with virtual_nodes(1) as cluster:
        [n1] = cluster.nodes
        n1.luns.write_text(lun(A, "sda", 0, 'direct = "sda"\nguest = [{id = 101, disk = "raw"}]') + lun(B, "sdb", 1))
        n1._settings.simulated_root.mkdir(exist_ok=True)
        (n1._settings.simulated_root / STANDALONE_FILE).touch()
        with cluster.running():
            n1.run("lun", "add", A, "--alias", "db")
            n1.run("lun", "add", B, "--alias", "web")
            cluster.wait(10)
            assert names(n1) == {"web"}
            assert "sda is opened by kvm 101" in n1.run("apply", "--json", check=False).stdout
            n1.luns.write_text(lun(A, "sda", 0) + lun(B, "sdb", 1))
            cluster.wait_for("the map is created", lambda: names(n1) == {"db", "web"}, 400)

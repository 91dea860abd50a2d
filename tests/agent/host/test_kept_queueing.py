"""The queueing of a map in use during a conflict, on two complete agents in virtual time."""

import json

import pytest

from agent.base.settings.schema import STANDALONE_FILE
from store.limits import limit
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

A = "3600140500000000a0000000000000001"
LUN = f"""[[lun]]
wwid = "{A}"
vendor = "LAB"
product = "SAN"
rev = "1"
size_bytes = 67108864
mount = "/srv"
[[lun.path]]
dev = "sda"
hcil = "0:0:0:0"
"""


def connect_lun(cluster):
    for node in cluster.nodes:
        node.luns.write_text(LUN)
        node._settings.simulated_root.mkdir(exist_ok=True)
        (node._settings.simulated_root / STANDALONE_FILE).touch()


def nodes_that_keep(node):
    findings = json.loads(node.run("lun", "show", A, "--json", check=False).stdout)["health"]["findings"]
    return [name for finding in findings if finding["code"] == "queueing-kept" for name in finding["nodes"]]


def test_a_conflict_shortens_no_queueing_but_an_admin_still_can():
    with virtual_nodes(2) as cluster:
        n1, n2 = cluster.nodes
        connect_lun(cluster)

        def conflict(*section):
            cluster.isolate("n2")
            n2.run(*section, "no-path-retry=120")
            for retries in (3, 4, 5):  # the side with more changes wins
                n1.run(*section, f"no-path-retry={retries}")
            cluster.wait(10)
            cluster.isolate(None)
            cluster.wait(40)

        with cluster.running():
            n1.run("lun", "add", A, "--alias", "db")
            cluster.wait(10)
            conflict("defaults", "set")
            assert nodes_that_keep(n1) == ["n2"]
            n1.run("lun", "set", "db", "no-path-retry=fail")
            cluster.wait(10)
            assert nodes_that_keep(n1) == []

            conflict("lun", "set", "db")
            assert nodes_that_keep(n1) == ["n2"] and "no_path_retry 120" in n2.ask_host("show config").replace('"', "")
            n1.run("resolve", "db", "--value", "-", stdin="alias db\nno-path-retry 5\n")
            cluster.wait(10)
            assert nodes_that_keep(n1) == [] and "no_path_retry 120" not in n2.ask_host("show config").replace('"', "")


@pytest.mark.parametrize(("section", "listed"), [(("defaults", "set"), 48), (("lun", "set", "db"), 0)])
def test_a_shorter_polling_interval_keeps_the_time_and_the_lun_shows_why(section, listed, monkeypatch):
    monkeypatch.setattr("apply.cells.apply_outcome.limit", lambda name: listed if name == "kept_queueing" else limit(name))
    monkeypatch.setattr("apply.reconcile.reconciler.MAX_NAME_NOTES", listed)
    with virtual_nodes(2) as cluster:
        n1, n2 = cluster.nodes
        connect_lun(cluster)
        with cluster.running():
            n1.run("lun", "add", A, "--alias", "db")
            n1.run(*section, "no-path-retry=60")
            cluster.wait(10)
            cluster.isolate("n2")
            n2.run("defaults", "set", "polling-interval=10")
            n1.run("defaults", "set", "polling-interval=2")
            n1.run("defaults", "set", "no-path-retry=30")
            cluster.wait(10)
            cluster.isolate(None)
            cluster.wait(40)
            values = json.loads(n1.run("lun", "show", A, "--json", check=False).stdout)["health"]["values"]
            kept = [(item["option"], item["value"], item["nodes"]) for item in values if item["source"] == "queueing-kept"]
            assert kept == [("no-path-retry", "300", ["n2"])]
            assert "changed outside" not in n1.run("lun", "show", A, "-v", check=False).stdout

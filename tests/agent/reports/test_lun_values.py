"""`lun show` gives the values that a LUN has now with their sources, and never a configured value that a node has not applied."""

import json
import re

import pytest

from agent.demo.sample import configure
from agent.demo.san import SimulatedSan
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

BOTH = ("n1", "n2")


@pytest.fixture
def cluster():
    with virtual_nodes(2, {"multipath": {"debounce_ms": 1000}}) as cluster:
        cluster.san = SimulatedSan(cluster.directory, 2, luns=2)
        cluster.san.write()
        cluster.san.write_device_table()
        with cluster.running():
            configure(cluster.run, cluster.san)
            cluster.wait(30)
            yield cluster


def change(cluster, *arguments, **options):
    cluster.run(*arguments, **options)
    cluster.wait(30)


def values(cluster, option):
    """Return the value and the source on each node."""
    entries = [entry for entry in cluster.get("/v1/luns/vm-01")["values"] if entry["option"] == option]
    return {node: (entry["value"], entry["source"]) for entry in entries for node in entry["nodes"] or [None]}


def table(cluster, *options):
    screen = cluster.run("lun", "show", "vm-01", *options).stdout
    return [re.split(r"  +", line) for line in re.search(r"(?s)OPTION.*?\n\n", screen)[0].strip().splitlines()]


def test_one_table_has_each_value_with_its_source(cluster):
    change(cluster, "defaults", "set", "min-paths=3", "verbosity=3")
    change(cluster, "lun", "set", "vm-01", "comment=books", "reservation-key=0x5ec2e7")
    assert table(cluster) == [
        ["OPTION", "VALUE", "SOURCE"],
        ["alias", "vm-01", "this LUN"],
        ["comment", "books", "this LUN"],
        ["failback", "immediate", "each host's etc.conf"],
        ["min-paths", "3", "defaults"],
        ["no-path-retry", "12", "defaults"],
        ["path-grouping-policy", "group_by_prio", "each host's etc.conf"],
        ["polling-interval", "5", "defaults"],
        ["reservation-key", "(hidden)", "this LUN"],
    ]
    screen = cluster.run("lun", "show", "vm-01").stdout
    assert "local-value" not in screen and "5ec2e7" not in screen + json.dumps(cluster.get("/v1/luns/vm-01"))
    assert "value\tn2\tno-path-retry\t12\nsource\tn2\tno-path-retry\tdefaults\n" in cluster.run("lun", "show", "vm-01", "-o", "tsv").stdout


def test_the_levels_take_precedence_as_in_multipathd(cluster):
    change(cluster, "defaults", "unset", "no-path-retry")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, ("fail", "multipathd-default"))

    file = cluster.nodes[1].etc / "conf.d/10-old.conf"
    file.write_text("defaults {\n no_path_retry queue\n}\n")
    cluster.nodes[1].ask_host("reconfigure")
    cluster.wait(15)
    assert values(cluster, "no-path-retry")["n2"] == (None, "reports-differ"), "the map queues, but the facts are older"
    change(cluster, "audit", "--refresh", check=False)
    rows = [row[1:] for row in table(cluster) if row[0] == "no-path-retry"]
    assert rows == [["fail", "default of multipathd", "n1"], ["queue", str(file), "n2"]]

    change(cluster, "defaults", "set", "no-path-retry=12")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, ("12", "defaults"))
    device = 'devices {\n device {\n vendor "%s"\n product ".*"\n no_path_retry 7\n }\n}\n'
    change(cluster, "overrides", "set", "-", stdin=device % "PURE")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, ("7", "overrides"))
    change(cluster, "overrides", "set", "-", stdin=device % "OTHER")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, ("12", "defaults"))
    change(cluster, "lun", "set", "vm-01", "no-path-retry=47")
    change(cluster, "defaults", "set", "prio=const")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, ("47", "lun"))
    assert values(cluster, "prio") == dict.fromkeys(BOTH, ("alua", "detected"))


def test_a_node_that_has_not_applied_the_value_shows_unknown(cluster):
    cluster.run("lun", "set", "vm-01", "no-path-retry=47")
    assert values(cluster, "no-path-retry") == dict.fromkeys(BOTH, (None, "behind"))
    cluster.isolate("n2")
    cluster.wait(60)
    assert values(cluster, "no-path-retry") == {"n1": ("47", "lun"), "n2": (None, "no-report")}
    assert [row for row in table(cluster, "-v") if "n2" in row] == [["every option", "unknown", "no current report", "n2"]]
    change(cluster, "lun", "set", "vm-01", "comment=books")
    assert [row[0] for row in table(cluster, "-v") if row[-1] in ("all", "n2")] == ["comment", "other options"]

    cluster.isolate(None)
    cluster.wait(60)
    cluster.san.fail("CT0.FC0")
    cluster.san.write()
    cluster.stop("n2", "agent")
    cluster.wait(60)
    assert "no-path-retry=47 on n1 and unknown on n2" in cluster.run("lun", "show", "vm-01").stdout


def test_a_held_node_and_a_failed_apply_show_unknown(cluster):
    client = cluster.nodes[0].client
    digest = client.request("GET", "/v1/config").digest()
    path = f"/v1/config/wwids/{cluster.san.wwids['vm-01']}"
    client.request("PATCH", path, query={"canary": "n1", "soak": "600"}, body={"set": {"no-path-retry": "47"}}, if_match=digest)
    cluster.wait(30)
    assert values(cluster, "no-path-retry") == {"n1": ("47", "lun"), "n2": (None, "held")}

    (cluster.nodes[1].etc / "conf.d/99-later.conf").write_text("defaults {\n polling_interval 9\n}\n")
    change(cluster, "config", "rollout", "--continue")
    assert values(cluster, "no-path-retry") == {"n1": ("47", "lun"), "n2": (None, "apply-failed")}


def test_a_missing_map_and_a_value_that_was_changed_by_hand_show_unknown(cluster):
    file = cluster.directory / "n2/etc.conf"
    file.write_text(file.read_text().replace("failback immediate", "failback manual"))
    cluster.nodes[1].ask_host("reconfigure")
    cluster.wait(5)
    cluster.run("audit", "--refresh", check=False)
    cluster.wait(2)
    assert values(cluster, "failback")["n2"] == (None, "reports-differ")

    cluster.san.unzoned += ["n2-hba0", "n2-hba1"]
    cluster.san.write()
    cluster.wait(90)
    assert values(cluster, "no-path-retry") == {"n1": ("12", "defaults"), "n2": (None, "no-map")}


def test_a_node_that_only_monitors_shows_unknown():
    with virtual_nodes(1, {"multipath": {"mode": "monitor"}}) as cluster:
        san = SimulatedSan(cluster.directory, 1, luns=1)
        san.write()
        (cluster.nodes[0].etc / "wwids").write_text(f"/{san.wwids['vm-01']}/\n")
        with cluster.running():
            configure(cluster.run, san)
            cluster.wait(30)
            assert table(cluster, "-v")[1:] == [["no-path-retry", "unknown", "monitor mode"]]
            assert "configured, but not known to be in effect: alias=vm-01" in cluster.run("lun", "show", "vm-01", "-v").stdout

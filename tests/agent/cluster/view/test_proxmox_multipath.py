"""Hosts on which Proxmox VE manages multipath: its multipath.cfg sets the expectations without an import.

Two complete agents run in virtual time.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from scripts.cluster.sample import LUN_A, write_luns
from tests.agent.cluster.san.setups.nodes import VirtualNode, VirtualNodes, virtual_nodes

pytestmark = pytest.mark.slow

ABSENT = "3600140500000000c0000000000000003"
ENTRIES = f"wwid: {LUN_A}\n\talias db\n\tpaths-expected 4\n\nwwid: {ABSENT}\n\talias ledger\n\tno-path-retry 9\n\tnodes n2\n\n"


def luns(node: VirtualNode) -> dict[str, Any]:
    return {lun["wwid"]: lun for lun in node.get("/v1/status")["luns"]}


def states(node: VirtualNode, wwid: str) -> dict[str, tuple[str, int | None]]:
    cells = luns(node).get(wwid, {}).get("nodes", {})
    return {name: (cell["state"], (cell.get("paths") or {}).get("expected")) for name, cell in cells.items()}


@pytest.fixture
def cluster() -> Iterator[VirtualNodes]:
    with virtual_nodes(2) as cluster:
        for node in cluster.nodes:
            write_luns(node)
            node.storage_cfg.parent.mkdir()
            node.storage_cfg.write_text("")
            node.storage_cfg.with_name("multipath.cfg").write_text(ENTRIES)
            node.etc.mkdir(parents=True, exist_ok=True)
            (node.etc / "wwids").write_text(f"/{LUN_A}/\n")
        with cluster.running():
            yield cluster


def test_multipath_cfg_sets_expectations_until_the_configuration_does(cluster: VirtualNodes) -> None:
    n1, n2 = cluster.nodes
    cluster.wait_for("4 paths are expected", lambda: states(n1, LUN_A) == {"n1": ("degraded", 4), "n2": ("degraded", 4)}, 60)
    n2.stop()
    n2.start_agent()  # The saved entries apply from the first poll, without the grace period of a new entry.
    cluster.wait_for("the LUN is missing on its node", lambda: states(n1, ABSENT) == {"n2": ("missing", None)}, 90)
    absent = luns(n1)[ABSENT]
    assert (absent["alias"], absent["state"], absent["configured"], absent["expected_nodes"]) == ("ledger", "failed", False, ["n2"])
    assert "Proxmox VE manages the map" in n1.run("lun", "show", "ledger", check=False).stdout
    assert "ledger" in n1.run("check", check=False).stdout
    assert LUN_A in n1.run("lun", "scan").stdout
    assert not [file for node in cluster.nodes for file in node.etc.glob("conf.d/*")]

    n1.run("config", "import", str(n1.storage_cfg.with_name("multipath.cfg")))
    assert f"wwid: {LUN_A}\n\talias db\n\texpected-paths 4\n" in n1.run("config", "export").stdout
    n1.run("lun", "set", "db", "expected-paths=2")
    cluster.wait_for("the option takes precedence", lambda: states(n1, LUN_A) == {"n1": ("healthy", 2), "n2": ("healthy", 2)}, 60)

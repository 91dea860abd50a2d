"""Fixtures for the operations that report on a host and its LUNs."""

from collections.abc import Iterator
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

A = "3624a9370e92ace0b12e941bf000cb4d5"
LUNS = f"""
[[lun]]
wwid = "{A}"
vendor = "PURE"
product = "FlashArray"
size_bytes = 1073741824
[[lun.path]]
dev = "sda"
host_wwpn = "0x2100000e1e000101"
target_wwpn = "0x50014380242b0101"
[[lun.path]]
dev = "sdb"
host_wwpn = "0x2100000e1e000102"
target_wwpn = "0x50014380242b0201"
"""


@pytest.fixture(scope="module")
def hosted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """Run a node whose simulated host sees one LUN through two paths. The LUN is allow-listed and applied."""
    settings = make_settings(tmp_path_factory.mktemp("hosted"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings, luns=LUNS) as node:
        changes = [
            {"key": "defaults", "set": {"learn-window": "0"}},
            {"key": f"wwid/{A}", "set": {"alias": "vmpool-a"}},
            {"key": "storage/san", "set": {"type": "multipath"}},
            {"key": "storage/san-lvm", "set": {"type": "lvm", "base": f"san:{A}", "vgname": "vg"}},
        ]
        assert node.write("POST", "/v1/config/edits", {"changes": changes}).status == 200
        wait_for("the LUN is healthy", lambda: [x["state"] for x in node.get("/v1/status")["luns"]] == ["healthy"])
        wait_for("the node is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync")
        yield node


@pytest.fixture
def shown(api: Any, map_cell: Any) -> Any:
    """Return a node that reports five LUNs in three states, one of them with an alias."""
    wwids = [f"3624a9370e92ace0b12e941bf0000000{n}" for n in range(5)]
    api.write("POST", "/v1/config/wwids", {"wwid": wwids[0], "options": {"alias": "first"}})
    api.observe(
        *[map_cell(w) for w in wwids[:3]],
        map_cell(wwids[3], "degraded", usable=1, reasons=("path-lost",)),
        map_cell(wwids[4], "failed", usable=0),
    )
    api.wwids = wwids
    return api


@pytest.fixture
def own_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveNode]:
    """Yield a single-node cluster for a test that needs an empty history, or whose changes cannot be undone."""
    settings = make_settings(tmp_path_factory.mktemp("own"))
    init_cluster(settings, "n1", "san")
    with LiveNode(settings) as node:
        yield node

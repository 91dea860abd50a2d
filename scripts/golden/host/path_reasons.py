"""The cell in which a node reports why its paths are down."""

from collections.abc import Iterator

import msgspec

from apply.cells.path_reasons import PATH_REASONS_CELL, DownPaths, ListedDevice, PathReasons
from store.health.cells import Cell

_DEVICES = [ListedDevice("3600140500000000a0000000000000001", "sdb", "3:0:0:1")]
REASONS = PathReasons(
    [
        DownPaths(
            "iscsi:10.0.1.11", "iscsi:10.0.1.200:3260", "no-link", (), ["eth1 has no link"], lasting=True, interface="eth1", rest=True
        ),
        DownPaths("iscsi:10.0.2.11", "iscsi:10.0.2.200:3260", candidates=["tcp-dropped", "login-refused"], rest=True),
        DownPaths("iscsi:10.0.2.11", "iscsi:10.0.2.201:3260", "requests-too-large", remedy="raise-limit", request_kb=512, devices=_DEVICES),
        DownPaths("iscsi:10.0.3.11", "iscsi:10.0.3.200:3260", candidates=["no-route"], interface="eth3", detour="eth0", rest=True),
    ]
)


def path_reason_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "reasons.cell", msgspec.msgpack.encode(Cell(*PATH_REASONS_CELL, "healthy", (), REASONS.to_plain()))

"""The cells in which a node reports why its paths are down and its LUNs have no map, and the cell and the record of its connections."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.facts import facts_cell
from apply.cells.connections import ConnectionFacts, ConnectionSettings, ReachedPort
from apply.cells.path_reasons import PATH_REASONS_CELL, DownPaths, ListedDevice, PathReasons
from apply.cells.unmapped import Obstacle, UnmappedDisk, UnmappedFacts, UnmappedGroup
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
_TARGET, _NQN, _HOST_NQN = "iqn.2001-05.com.example:array", "nqn.2001-05.com.example:array", "nqn.2001-05.com.example:host"
SESSION = ConnectionSettings(f"iscsi:10.0.1.11>10.0.1.200:3260,1,{_TARGET}", interface="san1")
CONTROLLER = ConnectionSettings(
    "nvme:tcp:10.0.1.11>10.0.1.200:4420", _NQN, "eth1", "stored", False, _NQN, _HOST_NQN, "1", {"ctrl-loss-tmo": -1}, ["tls"]
)
FACTS = ConnectionFacts(
    [ReachedPort("iscsi:10.0.1.200:3260", [_TARGET])], True, ["iqn.2001-05.com.example:host"], ["21000024ff000001"], [_HOST_NQN]
)
_DISK = UnmappedDisk(_DEVICES[0].lun, ("sdb", "sdc"), 1 << 30, (_TARGET,))
_RULE = Obstacle("blacklist", 'devnode "^sd"', "/etc/multipath.conf:2", 'devnode "^sd[a-z]"', ("sda",), 1)
_GROUP = UnmappedGroup((_DISK,), "V", "P", ("iscsi:10.0.1.200:3260",), (_RULE,), ("sdb is swap",), ("/etc/fstab",), "Ceph", True, True, "?")
UNMAPPED = UnmappedFacts([_GROUP], 1, True)


def path_reason_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "reasons.cell", msgspec.msgpack.encode(Cell(*PATH_REASONS_CELL, "healthy", (), REASONS.to_plain()))
    entry = DownPaths("iscsi:10.0.1.11", "iscsi:10.0.1.200:3260", "not-connected", remedy="connect", rest=True)
    yield (
        "lost.cell",
        msgspec.msgpack.encode(Cell(*PATH_REASONS_CELL, "healthy", (), PathReasons([entry], [SESSION, CONTROLLER]).to_plain())),
    )
    yield "connections.record", msgspec.json.encode([SESSION, CONTROLLER])
    yield "connections.cell", msgspec.msgpack.encode(facts_cell(FACTS.SUBJECT, FACTS))
    yield "unmapped.cell", msgspec.msgpack.encode(facts_cell(UNMAPPED.SUBJECT, UNMAPPED))

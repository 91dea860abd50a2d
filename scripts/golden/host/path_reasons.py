"""The cells in which a node reports why its paths are down and its LUNs have no map, and the cell and the record of its connections."""

from apply.cells.connections import ConnectionFacts, ConnectionSettings, ReachedPort
from apply.cells.path_reasons import DownPaths, ListedDevice, PathReasons
from apply.cells.unmapped import Obstacle, UnmappedDisk, UnmappedFacts, UnmappedGroup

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

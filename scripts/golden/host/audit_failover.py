"""The golden files of the facts about failover that a node reports for the audit."""

from apply.cells.audit.failover import ArraySettings, FailoverFacts, FailoverGroup, PathTimeouts, Setting
from apply.cells.audit.peers import MapSettings, PeerFacts

_MAPS = FailoverGroup(
    timeouts=[PathTimeouts(), PathTimeouts("iscsi", 5, 50, 5, "recovery_tmo", pings_off=True)],
    has_failover=True,
    map_request_kb=1280,
    path_request_kb=512,
    alua="asymmetric",
    array=ArraySettings("DellEMC", "ME5", False, [Setting("failback", "manual", "default")]),
    luns=["3600c0ff0003a11112222333301000000"],
)
_NATIVE = FailoverGroup([PathTimeouts("nvme", 8, hold=-1, setting="kato")], is_native=True, luns=["nqn.2001-05.com.example:a"])
FAILOVER_SAMPLES = {
    "failover": FailoverFacts([_MAPS, _NATIVE], "", ["iqn.2001-05.com.example:a"], ["3600c0ff0003a11112222333302000000"]),
    "without-daemon": FailoverFacts(maps_unknown="multipathd is not running", simulated=True),
    "removed-disks": FailoverFacts(on_removed_disks="vg-data, vg-logs"),
    "peers": PeerFacts([MapSettings("DellEMC", "ME5", {"no_path_retry": "18"}, unset=["dev_loss_tmo"])], ["mpath", "san"]),
}

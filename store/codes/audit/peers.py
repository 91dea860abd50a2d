"""The codes of the checks that the nodes agree."""

from store.codes.entry import CodeGroup
from store.codes.precautions import RECONFIGURE, RELEASE

AUDIT_PEERS_CODES = CodeGroup("Audit: the nodes agree")

NEEDED_LUN_MISSING = AUDIT_PEERS_CODES.warning(
    "needed-lun-missing",
    "a node lacks a LUN that it needs",
    "Check the node's iSCSI sessions or zoning, and the array's LUN masking. Then run `pathmesh lun rescan`. "
    "If the node does not need the LUN, restrict the storage to the other nodes",
)
NODE_WITHOUT_AGENT = AUDIT_PEERS_CODES.warning(
    "node-without-agent",
    "a node of Proxmox VE can use a LUN, but has no agent",
    "Install Pathmesh on the node, and let it join. If the node has no access to the SAN, restrict the storage to the other nodes",
)
PATHS_WITHOUT_MAP = AUDIT_PEERS_CODES.warning(
    "paths-without-map",
    "a node sees a LUN but has no map for it, unlike other nodes",
    "Run `multipath -d -v3` to see the reason. Stop all that uses a path of the LUN. "
    f"Usually, add the WWID with `multipath -a` or correct the blacklist. Then {RECONFIGURE}",
)
PATH_COUNTS_DIFFER = AUDIT_PEERS_CODES.warning(
    "path-counts-differ",
    "a node has fewer paths to a LUN than another node",
    "Check the node's iSCSI sessions or zoning, and the array's LUN masking. Then run `pathmesh lun rescan`",
)
ALUA_IGNORED = AUDIT_PEERS_CODES.warning(
    "alua-ignored",
    "a map ignores the array's ALUA priorities",
    "Set `prio alua` and `path_grouping_policy group_by_prio` for the array, and remove other values from `overrides` and `multipaths`. "
    f"Then {RECONFIGURE}. Also check the host type on the array",
)
MIXED_PATH_GROUP = AUDIT_PEERS_CODES.warning(
    "mixed-path-group",
    "a path group mixes optimized and non-optimized paths",
    "Set `path_grouping_policy group_by_prio` for the array, and remove other values from `overrides` and `multipaths`. "
    f"Then {RECONFIGURE}",
)
PATH_GROUPS_DIFFER = AUDIT_PEERS_CODES.warning(
    "path-groups-differ",
    "the nodes group the paths of a LUN differently",
    f"Set the `path_grouping_policy` that the array's vendor recommends on all nodes. Then {RECONFIGURE}",
)
MAP_SETTINGS_DIFFER = AUDIT_PEERS_CODES.warning(
    "map-settings-differ",
    "different settings are in effect for a LUN on its nodes",
    f"Run `multipathd show config local` to find the section that sets the value. Correct it. Then {RECONFIGURE}",
)
MAP_NAME_AMBIGUOUS = AUDIT_PEERS_CODES.warning(
    "map-name-ambiguous",
    "one name of a map means different LUNs on two nodes",
    "Find out which LUN each guest and file means, and refer to it by its WWID in /dev/disk/by-id. "
    f"Where a map will be renamed, {RELEASE}. Then give each LUN the same alias on all nodes",
)

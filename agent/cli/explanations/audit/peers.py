"""The usual causes of the codes in `store.codes.audit.peers`."""

CAUSES: dict[str, str] = {
    "needed-lun-missing": "The node has not logged in to the array, or is missing from the array's host group.",
    "node-without-agent": "The node was added to Proxmox VE after Pathmesh was set up, or has left the Pathmesh cluster.",
    "paths-without-map": "The WWID is missing from the wwids file or is blacklisted, or a path was in use before multipathd started.",
    "path-counts-differ": "A port of the node is not zoned, mapped or logged in. The node may also have fewer adapters by design.",
    "alua-ignored": "A multipath.conf sets `prio const` and `detect_prio no`, or the array has the wrong host type for the node.",
    "mixed-path-group": "A multipath.conf sets `path_grouping_policy multibus` for an array whose controllers are not equal.",
    "path-groups-differ": "The nodes have different multipath.conf files, or releases of multipath-tools with different defaults.",
    "map-settings-differ": "A file was changed or reloaded on only some nodes, or their multipath-tools have different defaults.",
    "map-name-ambiguous": "The nodes assigned their generated names in different orders, or their files have different aliases.",
}

"""The evidence for each reason of a down path, as `apply.health.reasons.table` reads it, and the conditions of the printed commands."""

from collections.abc import Mapping

from apply.cells.path_reasons import Reason

REASON_EVIDENCE: Mapping[str, str] = {
    Reason.ISCSID_STOPPED: "the session is not logged in, and no iscsid process exists",
    Reason.INTERFACE_DISABLED: "the interface, or the uplink of its bridge or bond, is administratively down",
    Reason.NO_LINK: "the interface, its uplink or the Fibre Channel port reports no link",
    Reason.NO_ROUTE: "the host has lost the path's address, or has no route to the portal",
    Reason.NOT_CONNECTED: "the iSCSI session or the NVMe controller no longer exists",
    Reason.ROUTER_SILENT: "the router to the portal does not answer ARP or neighbour discovery",
    Reason.PORTAL_SILENT: "the portal's address does not answer ARP or neighbour discovery",
    Reason.TCP_DROPPED: "the portal's address answers, but connections have hung for a minute",
    Reason.LOGIN_REFUSED: "the portal's address answers, and no connection has hung for a minute",
    Reason.LEFT_FABRIC: "the remote port is `Blocked` or `Not Present`, and the host port has a link",
    Reason.DEVICE_OFFLINE: "an admin or the kernel's error recovery has set the SCSI device to `offline`",
    Reason.ALUA_STATE: "the state is `unavailable`, `transitioning` or `offline`",
    Reason.REQUESTS_TOO_LARGE: "the device's `max_sectors_kb` is below the map's, and no command fails",
    Reason.LUN_REFUSED: "the connection works, but the device's commands keep returning errors",
}
"""In the order in which a node tries them."""

_FIRST_MINUTE = (
    "In the first minute, a dead portal, dropped TCP and a refused login can look alike, because the kernel still trusts the address. "
    "The step then lists the candidates."
)

REASON_DETAILS: Mapping[str, str] = {
    Reason.NO_LINK: "The uplinks of Open vSwitch are not examined.",
    Reason.NO_ROUTE: (
        "If the host has replaced the path's address, or the route has moved to another interface, this reason is only a candidate. "
        "The connections of an iSCSI offload adapter are invisible to the kernel, so all reasons in the network remain candidates."
    ),
    Reason.NOT_CONNECTED: (
        "After a logout, or after `ctrl_loss_tmo`, the kernel does not restore a path. `pathmesh status ID` prints the command that "
        "connects it with its former interface, source address and host NQN. For iSCSI, do not run a discovery instead, because it erases "
        "CHAP from the other records. For NVMe, the command has the former timeouts, apart from `fast_io_fail_tmo`. Digests are known only "
        "from /etc/nvme/config.json. If that file has the controller's key, the command uses the file. nvme-cli 2.11 and later then "
        "connect all missing entries of the host NQN, with the default `ctrl_loss_tmo`. During a maintenance, or if the file has a "
        "plugin's entries, the step therefore asks you for the key. It never shows a secret. You get no command if the LUN is being "
        "retired, or if the path leads through a part in maintenance. For NVMe over TCP or RDMA, you get the command to run after the "
        "maintenance. You get none for the path of a storage plugin either. A plugin is recognized by its mount, its application in "
        "config.json, or its storage in Proxmox VE. On a host of Kubernetes, OpenStack or oVirt, a LUN counts as a plugin's unless it is "
        "configured or the host mounts it."
    ),
    Reason.PORTAL_SILENT: (
        f"{_FIRST_MINUTE} Behind a router, or after the host has replaced the path's address, a dead portal always remains a candidate."
    ),
    Reason.TCP_DROPPED: _FIRST_MINUTE,
    Reason.LOGIN_REFUSED: f"A closed port always looks like a refused login. {_FIRST_MINUTE}",
    Reason.LEFT_FABRIC: (
        "While other nodes reach the same array port, the step points to the affected node's side. In the first minute, it asks you to "
        "see whether they keep their paths, because they may not have noticed the failure yet."
    ),
    Reason.DEVICE_OFFLINE: (
        "An array can give a LUN's number to another disk while a device is offline, so reviving the device can be dangerous. If "
        "`recheck_wwid` is in effect, the step's command sets the device to `running`. Otherwise, if the map has a working path and all "
        "its failed paths are offline, the command deletes the device and rescans. There is no command if the LUN is being retired, or if "
        "the map may not be the device's only user. Nor is there one if, on any node, a path may lead to another disk, or the array "
        "refuses or no longer shows the LUN."
    ),
    Reason.REQUESTS_TOO_LARGE: (
        "The path usually flaps. This reason is only a candidate until the device's error counter shows that no command fails."
    ),
    Reason.LUN_REFUSED: (
        "An unmapped LUN looks like one that is not ready. Without the kernel's ALUA handler, so does an unavailable array port."
    ),
}

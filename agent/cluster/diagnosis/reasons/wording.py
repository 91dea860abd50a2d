"""The sentences about the reasons of down paths. The German catalogue has each key of `STEPS` and `NAMES`."""

from apply.cells.path_reasons import Reason

NAMES: dict[str, str] = {
    Reason.ISCSID_STOPPED: "iscsid is not running",
    Reason.INTERFACE_DISABLED: "the interface is disabled",
    Reason.NO_LINK: "the host port has no link",
    Reason.NO_ROUTE: "there is no route",
    Reason.NOT_CONNECTED: "the path is not connected",
    Reason.ROUTER_SILENT: "the router does not answer",
    Reason.PORTAL_SILENT: "the portal does not answer",
    Reason.TCP_DROPPED: "TCP is dropped",
    Reason.LOGIN_REFUSED: "the port is closed or the login fails",
    Reason.LEFT_FABRIC: "the array port is not visible in the fabric",
    Reason.DEVICE_OFFLINE: "the device is offline",
    Reason.ALUA_STATE: "the ALUA state denies access",
    Reason.LUN_REFUSED: "the array refuses the LUN",
    Reason.REQUESTS_TOO_LARGE: "requests are too large",
}

_OFFLINE = "The device {device} on {nodes} was set offline, by an admin or by error recovery"
_KERNEL_LOG = "Look for the cause in `journalctl -k` there"
_TOO_LARGE = "The map sends larger requests than the device {device} on {nodes} accepts"
_OTHERS = "although other nodes reach it"
_IF_OTHERS_KEEP = "Other nodes still report paths there. If they keep them for a minute"
_PORTAL_SILENT = "The portal {ports} does not answer {nodes}"
_PORT_LEFT = "The array port {ports} is no longer visible to {nodes} in the fabric"
_PORTS_LEFT = "The array ports {ports} are no longer visible to {nodes} in the fabric"
_DOWN = "The connection from {nodes} to {ports} is down. Possible reasons: {candidates}"
_DOWN_ALONE = f"The connection from {{nodes}} to {{ports}} is down, {_OTHERS}. Possible reasons: {{candidates}}"
_LOGGED_IN = "The connection from {nodes} to {ports} is logged in, and no reason for the failure is known yet"
_READ_LOG = "After a brief interruption, the path returns automatically. Otherwise read `journalctl -k` there"
_NOT_CONNECTED = "The path from {nodes} to {ports} is not connected"
_PORT_FIRST = "No node reaches {ports}, so the array port must work first. Then run"
_WORK_FIRST = "It leads through a part in maintenance, and does not return automatically. When that part works again, run"
_CONNECT = {
    "not-connected.connect": "`{command}` on {nodes}",
    "not-connected.key": (
        "`{command}` on {nodes}. The path needs a key, so add `--dhchap-secret` to each command, and any key of the controller"
    ),
    "not-connected.maybe-key": "`{command}` on {nodes}. If the array requires a key, add `--dhchap-secret` to each command",
    "not-connected.stored-key": (
        "`{command}` on {nodes}. nvme-cli 2.11 and later then ignore its timeouts, and connect all missing paths in that file"
    ),
    "not-connected.chap": "`{prepare}` on {nodes}, add the CHAP credentials that the path needs to the record, and run `{command}`",
    "not-connected.maybe-chap": "`{prepare}` on {nodes}, add CHAP credentials to the record if the target has any, and run `{command}`",
}

STEPS: dict[str, tuple[str, str]] = {
    "iscsid-stopped": ("iscsid is not running on {nodes}, so no session can log in again", "Run `systemctl start iscsid` there"),
    "interface-disabled": ("The interface {interface} is disabled on {nodes}", "Unless that is intended, run `{command}` there"),
    "no-link": ("The host port {host_ports} on {nodes} has no link", "Check its cable, and the port at the other end"),
    "no-link.several": (
        "Several host ports have no link on {nodes}",
        "Check their cables and adapters, and the switch or array that they lead to",
    ),
    "no-link.nodes": ("Several host ports have no link on {nodes}", "Check the switch or array that they lead to, then their cables"),
    "no-route": ("There is no route from {host_ports} on {nodes} to {ports}", "Restore the address, the VLAN or the route there"),
    "not-connected": (
        _NOT_CONNECTED,
        "Its settings are not known, so connect it in the way in which it was set up. The array port must work first",
    ),
    **{key: (_NOT_CONNECTED, f"Run {action}") for key, action in _CONNECT.items()},
    **{f"{key}.port": (_NOT_CONNECTED, f"{_PORT_FIRST} {action}") for key, action in _CONNECT.items()},
    **{
        f"{key}.maintenance": (_NOT_CONNECTED, f"{_WORK_FIRST} {_CONNECT[key]}")
        for key in ("not-connected.connect", "not-connected.key", "not-connected.maybe-key")
    },
    "not-connected.plugin": (
        _NOT_CONNECTED,
        "A storage plugin manages the connection, so check the array port and the plugin's log",
    ),
    "not-connected.maintenance": (
        _NOT_CONNECTED,
        "It leads through a part in maintenance. When the maintenance has ended, this step shows how to connect it",
    ),
    "router-silent": ("The router between {nodes} and {ports} does not answer", "Check the router, and the VLAN and the cables to it"),
    "portal-silent": (_PORTAL_SILENT, "Check the array port, and the VLAN and the cables that lead to it"),
    "portal-silent.recent": (_PORTAL_SILENT, f"{_IF_OTHERS_KEEP}, check the switch port, the VLAN and the cables on the side of {{nodes}}"),
    "portal-silent.alone": (
        f"{_PORTAL_SILENT}, {_OTHERS}",
        "Check the switch port, the VLAN and the cables on the side of {nodes}",
    ),
    "tcp-dropped": (
        "TCP from {nodes} to {ports} is dropped, although the address answers",
        "Check the firewalls, the array's return route, and that no other host has this address",
    ),
    "tcp-dropped.alone": (
        f"TCP from {{nodes}} to {{ports}} is dropped, {_OTHERS}",
        "Check the firewall rules for {nodes}, and the array's return route",
    ),
    "login-refused": (
        "The portal {ports} is closed for {nodes}, or the login fails",
        "Read `{command}` there. Check the array's target service, the host's access and its secret",
    ),
    "login-refused.alone": (
        f"The portal {{ports}} is closed for {{nodes}} or the login fails, {_OTHERS}",
        "Read `{command}` there. Check the host's access on the array, its secret and its firewall",
    ),
    "left-fabric": (_PORT_LEFT, "Check that port, its cable, its switch port and the zoning"),
    "left-fabric.recent": (_PORT_LEFT, f"{_IF_OTHERS_KEEP}, check the zoning of {{nodes}}"),
    "left-fabric.several": (_PORTS_LEFT, "Check their controller, their cables and the zoning"),
    "left-fabric.several.recent": (_PORTS_LEFT, f"{_IF_OTHERS_KEEP}, check the zoning of {{nodes}}"),
    "left-fabric.alone": (
        f"{_PORT_LEFT}, {_OTHERS}",
        "Check the zoning of {nodes}, and the links between the switches",
    ),
    "device-offline": (
        _OFFLINE,
        f"{_KERNEL_LOG}. Leave the device offline until you know that it still leads to the same disk, that only its map uses it, "
        "and that its LUN is not being retired",
    ),
    "device-offline.set-running": (_OFFLINE, f"{_KERNEL_LOG}, then run `{{command}}`"),
    "device-offline.delete": (_OFFLINE, _KERNEL_LOG),
    "alua-state": ("The ALUA state of the array port {ports} denies access to {nodes}", "Check the port's controller on the array"),
    "lun-refused": (
        "The array refuses commands from {nodes} at {ports}, although the connection works",
        "Check on the array that the LUN is online and mapped to the host on that port",
    ),
    "requests-too-large": (
        _TOO_LARGE,
        "Set `max_sectors_kb` for this array to the device's limit, and create the map again while it is unused",
    ),
    "requests-too-large.raise-limit": (_TOO_LARGE, "Run `{command}` there, and remove the rule that has lowered the limit"),
    "candidates": (_DOWN, "Check the array port and the way to it"),
    "candidates.recent": (_DOWN, f"{_IF_OTHERS_KEEP}, check the link of {{nodes}} and its access on the array"),
    "candidates.alone": (_DOWN_ALONE, "Check the link and the zoning of {nodes}, and the host's access on the array"),
    "candidates.alone.ip": (_DOWN_ALONE, "Check the link and the route of {nodes}, and the host's access on the array"),
    "candidates.detour": (
        "The connection from {nodes} to {ports} is down, and its route now uses {detour} instead of {interface}",
        "Unless that is intended, restore the route there",
    ),
    "candidates.device": (
        "Commands from {nodes} fail at {ports}, although the connection works. Possible reasons: {candidates}",
        "Check the LUN and the port's controller on the array",
    ),
    "candidates.requests": (
        "The connection from {nodes} to {ports} is up, but a device accepts smaller requests than its map sends. "
        "Possible reasons: {candidates}",
        "Compare `max_sectors_kb` of the device and the map",
    ),
    "logged-in": (_LOGGED_IN, f"{_READ_LOG}: timeouts point to link errors or congestion, and rejected commands to the LUN's mapping"),
    "logged-in.ip": (_LOGGED_IN, f"{_READ_LOG}: timeouts point to the network or its MTU, and rejected commands to the LUN's mapping"),
}
"""What is known, and what to do. A key is a reason, followed by a remedy or by `alone` if other nodes reach the array port.
The suffix `recent` means that they seem to, but may not have noticed its failure yet. The suffix `port` means that no node reaches it.

A step that any transport can have must not name things of IP, such as the MTU. Its variant with the suffix `ip` does.
"""

POINTS_TO_DETAILS = {
    "not-connected.plugin": "`{details}` names the plugin",
    "candidates": "`{details}` shows what is known",
    "candidates.recent": "`{details}` shows what is known",
    "candidates.detour": "`{details}` lists the other possible reasons",
    "candidates.requests": "`{details}` shows both",
}
"""The last sentence of the steps that end with `pathmesh status ID`. That command leaves it out, and `OTHER_PATHS` too."""
WITH_AGENT = {
    **POINTS_TO_DETAILS,
    "device-offline.delete": "Then run `{command}` and `pathmesh lun rescan`, so that the disk is identified again",
}
"""The last sentence of the steps that end with a command that needs an agent. `audit --local` leaves it out."""
OTHER_PATHS = "`{details}` lists the other paths"

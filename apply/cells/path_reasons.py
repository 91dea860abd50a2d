"""The contents of the cell (health report) that says why a node's paths are down. The cell exists only while a reason is known.

The reasons are not part of the maps' cells, so they never split a group of maps, and a refined reason changes no map's state.
"""

from collections.abc import Sequence
from enum import StrEnum

from msgspec import UNSET, UnsetType

from apply.cells.connections import ConnectionSettings
from store.health.cells import SAN_LINKS
from store.health.detail import Detail
from store.limits import limit

PATH_REASONS_CELL = (SAN_LINKS, "reasons")
"""The kind and id of the cell."""
MAX_ENTRIES = limit("path_reasons")
MAX_LISTED_LUNS = 8
"""How many LUNs an entry lists. With the longest WWIDs, the entries then still fit into a cell."""
MAX_CONNECTIONS = 16
"""For how many lost sessions and controllers a node lists the settings. The others follow when these are connected."""


class Reason(StrEnum):
    """Why a path is down, in the order of the decision table (`apply.health.reasons.table`)."""

    ISCSID_STOPPED = "iscsid-stopped"
    INTERFACE_DISABLED = "interface-disabled"
    NO_LINK = "no-link"
    NO_ROUTE = "no-route"
    NOT_CONNECTED = "not-connected"
    ROUTER_SILENT = "router-silent"
    PORTAL_SILENT = "portal-silent"
    TCP_DROPPED = "tcp-dropped"
    LOGIN_REFUSED = "login-refused"
    LEFT_FABRIC = "left-fabric"
    DEVICE_OFFLINE = "device-offline"
    ALUA_STATE = "alua-state"
    LUN_REFUSED = "lun-refused"
    REQUESTS_TOO_LARGE = "requests-too-large"


class Remedy(StrEnum):
    """The change to a device or a connection that its node has found to be safe. Without one, no command is advised."""

    SET_RUNNING = "set-running"
    DELETE = "delete"
    RAISE_LIMIT = "raise-limit"
    CONNECT = "connect"
    LEAVE_TO_PLUGIN = "plugin"
    AWAIT_MAINTENANCE = "maintenance"
    """No node reports this. It replaces `CONNECT` for a link through a part in maintenance."""


class ListedDevice(Detail, frozen=True, omit_defaults=True):
    """The WWID or NQN that a path leads to. `dev` and the SCSI `address` are set only if the reason concerns the device."""

    lun: str = ""
    dev: str = ""
    address: str = ""


class DownPaths(Detail, frozen=True, omit_defaults=True):
    """The paths over one link that are down for the same reason."""

    host_port: str = ""
    array_port: str = ""
    reason: str = ""
    """A `Reason`, or an empty string if the evidence allows several `candidates`. With only `evidence`, the transport is up."""
    candidates: Sequence[str] = ()
    evidence: Sequence[str] = ()
    """For people: the observations that the reason rests on."""
    lasting: bool = False
    """Whether the connection has been down for so long that other nodes would have noticed a common fault."""
    interface: str = ""
    remedy: str = ""
    request_kb: int = 0
    """For requests that are too large, the size that the map sends."""
    devices: Sequence[ListedDevice] = ()
    rest: bool = False
    """Whether the entry also covers all down paths of the link whose LUNs no entry lists."""
    detour: str = ""
    """The interface that the route to the portal now uses, if it is not the path's `interface`."""


class PathReasons(Detail, frozen=True):
    """The reasons of one node. A down path that no entry covers has no known reason."""

    paths: Sequence[DownPaths] = ()
    connections: Sequence[ConnectionSettings] | UnsetType = UNSET
    """The lost sessions and controllers of the paths whose remedy is `CONNECT`."""

"""The decision table from the evidence about one path to the reason why it is down. This module does no I/O.

A wrong reason is worse than none. Evidence that fits several rows gives candidates, and evidence that fits no row gives no verdict.
The exception is a failed path whose transport is up: its verdict has only the evidence, which speaks against the usual suspects.
"""

from enum import Enum, auto
from typing import NamedTuple

from apply.cells.path_reasons import Reason, Remedy

_BEYOND_THE_HOST = (Reason.PORTAL_SILENT, Reason.TCP_DROPPED, Reason.LOGIN_REFUSED)
_PORT_IS_GONE = ("Blocked", "Not Present")
_ALUA_WITHOUT_ACCESS = ("unavailable", "transitioning", "offline")


class Connects(Enum):
    """How the attempts to open a TCP connection have gone for a whole minute."""

    UNKNOWN = auto()
    HANG = auto()
    END = auto()


class NetworkEvidence(NamedTuple):
    """The way from a host port to a portal. None means that the fact is unknown, or has not held for long enough."""

    has_address: bool = True
    has_other_address: bool = False
    """Whether the host has lost the path's address, but may connect from another one."""
    has_route: bool = True
    detour: str = ""
    """The interface of the route, if it is not the one that the path has used."""
    router: str = ""
    next_hop_answers: bool | None = None
    connects: Connects = Connects.UNKNOWN


class TransportEvidence(NamedTuple):
    """The session, remote port or NVMe controller of a path, and its host port. `is_up` is None if the host has none for the path."""

    is_up: bool | None = None
    state: str = ""
    """The kernel's word for the state."""
    uses_tcp: bool = False
    is_iscsi: bool = False
    iscsid_runs: bool | None = True
    """None if that is unknown, or if iscsid may just be restarting."""
    has_link: bool | None = None
    interface: str = ""
    is_disabled: bool = False
    network: NetworkEvidence | None = None
    """None unless the kernel's own routes and sockets carry the connection."""
    lasting: bool = False
    is_absent: bool = False
    """Whether the session or controller is known not to exist. `network` then says only whether the path's address and route do."""


class DeviceEvidence(NamedTuple):
    """The SCSI device of a path. The sizes are 0 if they are unknown."""

    state: str = ""
    access_state: str = ""
    """The ALUA state. It is `unknown` if the LUN has one but the kernel has no handler for it, and empty without ALUA."""
    request_kb: int = 0
    hardware_kb: int = 0
    map_request_kb: int = 0
    is_refused: bool | None = None
    """Whether commands keep returning with errors. False means that nothing has failed below the block layer."""
    is_up: bool = False
    """Whether the path works at the moment, and is examined because it is flapping."""
    has_failed_below: bool = False
    """Whether a command or the transport has failed recently."""
    may_be_revived: bool = False
    """Whether only its map uses the device, its LUN is not being retired, and nothing suggests that it leads to another disk."""
    rechecks_wwid: bool = False
    map_may_reload: bool = False
    """Whether the map has a working path, and no failed path that a new table would activate."""


class FoundReason(NamedTuple):
    """A reason or its candidates. The fields are those of `apply.cells.path_reasons.DownPaths`."""

    reason: str = ""
    candidates: tuple[str, ...] = ()
    evidence: tuple[str, ...] = ()
    lasting: bool = False
    interface: str = ""
    remedy: str = ""
    request_kb: int = 0
    detour: str = ""


def find_reason(transport: TransportEvidence, device: DeviceEvidence | None = None) -> FoundReason | None:
    """Return the verdict of the first row that matches, or None. `device` is needed only if the transport gives no verdict."""
    if not transport.is_up and (verdict := _transport_verdict(transport)) is not None:
        return verdict._replace(lasting=transport.lasting, interface=transport.interface)
    if device is None or transport.is_up is False:
        return None
    return _device_verdict(transport, device)


def _transport_verdict(transport: TransportEvidence) -> FoundReason | None:
    known = _transport_state(transport)
    if transport.is_up is False and transport.iscsid_runs is False:
        return FoundReason(Reason.ISCSID_STOPPED, evidence=(*known, "no iscsid process exists"))
    if transport.is_disabled:
        return FoundReason(Reason.INTERFACE_DISABLED, evidence=(*known, f"{transport.interface} is administratively down"))
    if transport.has_link is False:
        return FoundReason(Reason.NO_LINK, evidence=(*known, f"{transport.interface or 'the host port'} has no link"))
    if transport.is_up is None:
        return _absence_verdict(transport) if transport.is_absent else None
    if transport.has_link:
        known += (f"{transport.interface or 'the host port'} has a link",)
    if transport.uses_tcp:
        verdict = _network_verdict(transport)
        return verdict._replace(evidence=known + verdict.evidence)
    if transport.state not in _PORT_IS_GONE:
        return None
    if transport.has_link:
        return FoundReason(Reason.LEFT_FABRIC, evidence=known)
    return FoundReason(candidates=(Reason.NO_LINK, Reason.LEFT_FABRIC), evidence=known)


def _absence_verdict(transport: TransportEvidence) -> FoundReason | None:
    known = "no iSCSI session exists" if transport.is_iscsi else "no NVMe controller exists, for example because ctrl_loss_tmo has expired"
    network = transport.network or NetworkEvidence()
    if network.has_other_address:  # the host may have been renumbered, and then this path cannot return
        return None
    if not network.has_address or not network.has_route:
        verdict = _network_verdict(transport)
        return verdict._replace(evidence=(known, *verdict.evidence))
    return FoundReason(Reason.NOT_CONNECTED, evidence=(known,))


def _network_verdict(transport: TransportEvidence) -> FoundReason:
    network = transport.network
    unchecked: tuple[Reason, ...] = () if transport.iscsid_runs else (Reason.ISCSID_STOPPED,)
    unchecked += () if transport.has_link else (Reason.NO_LINK,)

    def one_of(reasons: tuple[Reason, ...], *evidence: str) -> FoundReason:
        return FoundReason(candidates=unchecked + reasons, evidence=evidence)

    if network is None:
        return one_of((Reason.NO_ROUTE, *_BEYOND_THE_HOST))
    if network.has_other_address:
        return one_of((Reason.NO_ROUTE, *_BEYOND_THE_HOST), "the host no longer has the path's address, but has another one")
    if not network.has_address:
        return FoundReason(Reason.NO_ROUTE, evidence=("the host no longer has the path's address",))
    if not network.has_route:
        return FoundReason(Reason.NO_ROUTE, evidence=("the kernel has no route to the portal",))
    if network.detour:
        verdict = one_of((Reason.NO_ROUTE, *_BEYOND_THE_HOST), f"the route to the portal now uses {network.detour}")
        return verdict._replace(detour=network.detour)
    next_hop = f"the router {network.router}" if network.router else "the portal's address"
    if network.next_hop_answers is False:
        reason = Reason.ROUTER_SILENT if network.router else Reason.PORTAL_SILENT
        return FoundReason(reason, evidence=(f"{next_hop} does not answer ARP or neighbour discovery",))
    if network.next_hop_answers is None:
        return one_of((Reason.ROUTER_SILENT, *_BEYOND_THE_HOST) if network.router else _BEYOND_THE_HOST, "a route exists")
    answers = f"{next_hop} answers ARP or neighbour discovery"
    if network.connects is Connects.UNKNOWN:
        return one_of(_BEYOND_THE_HOST if network.router else (Reason.TCP_DROPPED, Reason.LOGIN_REFUSED), answers)
    hangs = network.connects is Connects.HANG
    reason, attempts = (Reason.TCP_DROPPED, "connections stay in SYN_SENT") if hangs else (Reason.LOGIN_REFUSED, "no connection hangs")
    if network.router:  # it answers in place of a dead portal, and may drop or reject the packets for it
        return one_of((Reason.PORTAL_SILENT, reason), answers, attempts)
    if not hangs and not transport.iscsid_runs:  # it may be that nothing tries to connect
        return one_of((reason,), answers, attempts)
    return FoundReason(reason, evidence=(answers, attempts))


def _device_verdict(transport: TransportEvidence, device: DeviceEvidence) -> FoundReason | None:
    known = (*_transport_state(transport), f"the device is {device.state}")
    if device.state == "offline":
        return FoundReason(Reason.DEVICE_OFFLINE, evidence=known, remedy=_offline_remedy(device))
    if device.state != "running":
        return None
    is_too_small = 0 < device.request_kb < device.map_request_kb
    sizes = f"the map sends up to {device.map_request_kb} KiB, and the device accepts {device.request_kb} KiB"
    alua = f"its ALUA state is {device.access_state}"
    if device.access_state in _ALUA_WITHOUT_ACCESS and not device.is_up:
        return FoundReason(Reason.ALUA_STATE, evidence=(*known, alua))
    if is_too_small and device.is_refused is False:
        remedy = Remedy.RAISE_LIMIT if device.hardware_kb >= device.map_request_kb else ""
        return FoundReason(Reason.REQUESTS_TOO_LARGE, evidence=(*known, sizes), remedy=remedy, request_kb=device.map_request_kb)
    if not transport.is_up:  # the errors of an unknown transport may come from its cable
        return None
    if is_too_small and not device.is_refused and not device.has_failed_below:
        return FoundReason(candidates=(Reason.LUN_REFUSED, Reason.REQUESTS_TOO_LARGE), evidence=(*known, sizes))
    if device.is_up:
        return None
    if device.is_refused:
        known += ("its commands keep returning errors",)
        if device.access_state in ("standby", "unknown"):
            return FoundReason(candidates=(Reason.ALUA_STATE, Reason.LUN_REFUSED), evidence=(*known, alua))
        return FoundReason(Reason.LUN_REFUSED, evidence=known)
    return FoundReason(evidence=known)


def _offline_remedy(device: DeviceEvidence) -> str:
    if not device.may_be_revived:
        return ""
    if device.rechecks_wwid:
        return Remedy.SET_RUNNING
    return Remedy.DELETE if device.map_may_reload else ""


def _transport_state(transport: TransportEvidence) -> tuple[str, ...]:
    if not transport.state:
        return ()
    subject = "iSCSI session" if transport.is_iscsi else "NVMe controller" if transport.uses_tcp else "remote port"
    # The kernel renames a failed session after `recovery_tmo`, which is no news.
    state = "not logged in" if transport.is_iscsi and not transport.is_up else transport.state.replace("_", " ").lower()
    return (f"the {subject} is {state}",)

"""The sessions and controllers that a host has and once had. The kernel forgets how a connection was made when it deletes it."""

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from pathlib import Path

import msgspec

from apply.cells.connections import ConnectionSettings, Key
from apply.health.reasons.suspects import Suspect
from apply.host.identity.path_identity import ANY_ENDPOINT, PathIdentity, PathKind, parse_path_identity
from apply.host.identity.transports import is_in_session, is_nvme
from apply.host.kernel.iscsi import SessionDetail, session_details
from apply.host.kernel.nvme_connections import FABRIC_TRANSPORTS, FabricController, fabric_controllers, subsystem_of_map
from apply.options.portals import DEFAULT_INTERFACE, canonical_portal
from store.grouping import group_by
from store.kv import Records, decode_json

RECORD_KIND, RECORD_ID = "connections", "known"
MAX_KNOWN = 1024
"""How many connections are remembered. Those that exist take precedence. The sessions of one link and interface count once."""

Ends = Callable[[str], tuple[str, str]]
"""Returns the IDs of the two ports of a path."""


async def load_known(records: Records) -> list[ConnectionSettings]:
    """Return the remembered connections. A damaged record has none."""
    return decode_json((await records.load(RECORD_KIND)).get(RECORD_ID, b"[]"), list[ConnectionSettings]) or []


async def save_known(records: Records, known: Sequence[ConnectionSettings]) -> None:
    """Store the remembered connections."""
    await records.change(RECORD_KIND, {RECORD_ID: msgspec.json.encode(known)})


def portal_of(identity: PathIdentity) -> str:
    """Return the portal of an iSCSI path as sessions and records spell it."""
    return canonical_portal(identity.portal) or identity.portal


def controller_settings(controller: FabricController) -> ConnectionSettings:
    """Return the settings with which a controller was connected."""
    return ConnectionSettings(
        controller.path,
        interface=controller.interface,
        key=Key.NEEDED.value if controller.has_key else "",
        nqn=controller.nqn,
        host_nqn=controller.host_nqn,
        host_id=controller.host_id,
        timeouts=controller.timeouts,
        flags=("tls",) if controller.has_tls else (),
    )


class HostConnections:
    """One reading of the host's sessions and controllers, and the `known` ones of earlier readings. All calls block."""

    def __init__(self, sysfs: Path, ends: Ends, known: Sequence[ConnectionSettings] = ()) -> None:
        self._sysfs = sysfs
        self.ends = ends
        self._known = self._by_place(known)

    @cached_property
    def sessions(self) -> list[SessionDetail]:
        """The iSCSI sessions in any state, without their disks."""
        return session_details(self._sysfs, with_disks=False)

    @cached_property
    def controllers(self) -> list[FabricController]:
        """The NVMe controllers in any state."""
        return list(fabric_controllers(self._sysfs))

    def to_remember(self) -> list[ConnectionSettings]:
        """Return the existing connections and the lost ones. A new connection replaces a lost one between the same ports."""
        sessions = {(session_path(session, ANY_ENDPOINT), session.interface) for session in self.sessions if session.connection}
        existing = [ConnectionSettings(path, interface=interface) for path, interface in sorted(sessions)]
        existing += map(controller_settings, self.controllers)
        by_place, lost = self._by_place(existing), []
        for place, before in self._known.items():
            now = by_place.get(place, [])
            lost += _without_interfaces_of(now, before)[: max(0, len(before) - len(now))]
        return [*existing, *lost][:MAX_KNOWN]

    def is_absent(self, suspect: Suspect) -> bool:
        """Return whether the session or controller of a lost path is known not to exist."""
        identity = parse_path_identity(suspect.path)
        if is_nvme(suspect.path):
            nqn = self.nqn_of(suspect)
            return bool(nqn) and identity.transport in FABRIC_TRANSPORTS and len(self.twins(suspect.path, nqn)) < identity.count
        if not is_in_session(suspect.path) or not identity.portal:
            return False
        host_port, interfaces = self.ends(suspect.path)[0], {item.interface for item in self.known(suspect.path)}

        def may_be_the_path(session: SessionDetail) -> bool:
            if session.connection is not None and self.ends(session_path(session))[0] == host_port:
                return True
            # A session that is down has no address, and one that follows the route may have got another address.
            if interfaces:
                return session.interface in interfaces
            return session.connection is None or session.interface == DEFAULT_INTERFACE

        return sum(map(may_be_the_path, self.sessions_at(identity))) < identity.count

    def nqn_of(self, suspect: Suspect) -> str:
        """Return the subsystem of an NVMe path, or an empty string if its map has no other path that shows it."""
        if suspect.map.is_subsystem:
            return suspect.map.id
        return subsystem_of_map(self._sysfs, suspect.map.sysfs) if suspect.map.sysfs else ""

    def sessions_at(self, identity: PathIdentity) -> Sequence[SessionDetail]:
        """Return the sessions to the target and the portal of a path."""
        return self._sessions_by_portal.get((identity.target.lower(), portal_of(identity)), ())

    def twins(self, path: str, nqn: str) -> list[ConnectionSettings]:
        """Return the existing controllers that have the addresses of a path."""
        return self._controllers_by_place.get(self.place(path, nqn), [])

    def known(self, path: str, nqn: str = "") -> list[ConnectionSettings]:
        """Return the remembered connections between the ports of a path."""
        return self._known.get(self.place(path, nqn), [])

    def place(self, path: str, nqn: str = "") -> tuple[object, ...]:
        """Return the value that is equal for all connections between two ports, to any iSCSI target or to this subsystem."""
        return *self.ends(path), parse_path_identity(path).transport, nqn

    @cached_property
    def _sessions_by_portal(self) -> dict[tuple[str, str], list[SessionDetail]]:
        return group_by(self.sessions, lambda session: (session.target.lower(), session.portal))

    @cached_property
    def _controllers_by_place(self) -> dict[tuple[object, ...], list[ConnectionSettings]]:
        return self._by_place(map(controller_settings, self.controllers))

    def _by_place(self, connections: Iterable[ConnectionSettings]) -> dict[tuple[object, ...], list[ConnectionSettings]]:
        return group_by(connections, lambda connection: self.place(connection.path, connection.nqn))


def session_path(session: SessionDetail, target: str = "") -> str:
    """Return the identity of a session's paths, or that of its link with another `target`."""
    source = session.connection.source if session.connection is not None else ""
    return PathIdentity(PathKind.ISCSI, source, target or session.target, session.portal, "0").text()


def _without_interfaces_of(existing: Sequence[ConnectionSettings], known: Sequence[ConnectionSettings]) -> list[ConnectionSettings]:
    in_use = {connection.interface for connection in existing}
    return [connection for connection in known if connection.interface not in in_use]

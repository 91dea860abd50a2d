"""The reader of the array ports that this host reaches. It also remembers how each connection was made, for when it is lost."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec import UNSET

from agent.cluster.san.ports import normalize_port, path_ends
from agent.cluster.view.queries.hosts_without_luns import reports_san_lun
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.boot import UNLIMITED
from apply.cells.connections import ConnectionFacts, Protocol, Reach, ReachedPort, Stage
from apply.cells.ports import MAX_ARRAY_PORTS, MAX_HOST_PORTS
from apply.health.identify_paths import identify_path
from apply.health.reasons.connections import HostConnections, load_known, save_known, session_path
from apply.host.iscsi.initiator_name import configured_initiator_name
from apply.host.kernel import fc
from apply.host.kernel.files import read_or_empty
from apply.host.kernel.nvme_connections import subsystem_wait
from apply.host.kernel.system import shows_devices
from apply.host.nvme_config import default_host
from apply.multipathd.topology import sanitize
from apply.volumes.direct.disks import HostDisks
from store.threads import run_in_thread

READ_SECONDS = 60.0
"""A connection that leads to no disk changes no map, so only this interval finds it."""
MAX_TARGETS = 128
"""How many targets and subsystems a node lists for all its ports together."""
_MAX_TARGETS_PER_GAP = 8


class ConnectionReader:
    """The reader of the sessions, remote ports and controllers."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> ConnectionFacts:
        """Return the current facts, after storing the settings of new connections."""
        root, known = root_of(self._host), await load_known(self._host.records)
        connections = HostConnections(root / "sys", path_ends, known)
        current = await run_in_thread(connections.to_remember)
        if current != known:
            await save_known(self._host.records, current)
        return await run_in_thread(connection_facts, root, connections, await self._sees_no_lun(root))

    async def _sees_no_lun(self, root: Path) -> bool:
        cells, node = self._host.cells, self._host.node
        if reports_san_lun(cells, node):
            return False
        if cells.node_facts(node).daemon in ("running", "not-installed"):
            return True
        return await run_in_thread(_has_no_fabric_disk, root)  # the kernel keeps the maps of a multipathd that does not answer


def _has_no_fabric_disk(root: Path) -> bool:
    return shows_devices(root) and not any(disk.in_fabric for disk in HostDisks(root, identify_path).possible_paths())


def connection_facts(root: Path, connections: HostConnections, sees_no_lun: bool = False) -> ConnectionFacts:
    """Return the facts of the host below `root`. This call blocks."""
    sysfs = root / "sys"
    targets: dict[str, set[str]] = defaultdict(set)
    for session in connections.sessions:
        if session.logged_in:
            targets[path_ends(session_path(session))[1]].add(session.target.lower())
    losses: dict[str, set[int]] = defaultdict(set)
    for controller in connections.controllers:
        if controller.works:
            targets[path_ends(controller.path)[1]].add(controller.nqn.lower())
            losses[path_ends(controller.path)[1]].add(controller.loss_seconds)
    loss_seconds = {port: min(seconds - {UNLIMITED}, default=UNLIMITED) for port, seconds in losses.items()}
    host_ports, remote_ports = fc.host_ports(sysfs), fc.remote_ports(sysfs)
    for port in remote_ports:
        if port.works and port.is_target:
            targets[normalize_port(port.wwpn)] = set()
    has_unreadable_port = targets.pop("", None) is not None
    lists_targets = sum(map(len, targets.values())) <= MAX_TARGETS
    ports = [
        ReachedPort(sanitize(port), sorted(map(sanitize, targets[port])) if lists_targets else (), loss_seconds.get(port))
        for port in sorted(targets)
    ]
    # Without a connection, the files have the names that the first one will use.
    iscsi_names = {session.initiator for session in connections.sessions} - {""}
    iscsi_names = iscsi_names or {configured_initiator_name(root)} - {""}
    host_nqns = {controller.host_nqn for controller in connections.controllers} - {""} or {read_or_empty(root / "etc/nvme/hostnqn")}
    nvme_host = default_host(root)
    return ConnectionFacts(
        ports[:MAX_ARRAY_PORTS],
        complete=len(ports) <= MAX_ARRAY_PORTS and not has_unreadable_port and shows_devices(root),
        iscsi_names=_names(iscsi_names),
        wwpns=_names({port.wwpn for port in host_ports}),
        host_nqns=_names(host_nqns),
        host_nqns_by_subsystem=_host_nqns_by_subsystem(connections) if len(host_nqns) > 1 and lists_targets else UNSET,
        reach=[*_fc_reach(host_ports, remote_ports), *_connection_reach(connections, iscsi_names)][:MAX_HOST_PORTS]
        if sees_no_lun
        else UNSET,
        default_nvme_names=_names({nvme_host.nqn, nvme_host.id.lower()}) or UNSET,
        subsystem_waits=_subsystem_waits(connections) or UNSET,
    )


def _subsystem_waits(connections: HostConnections) -> dict[str, int]:
    waits = {}
    for nqn in sorted({controller.nqn for controller in connections.controllers})[:MAX_TARGETS]:
        wait = subsystem_wait(controller for controller in connections.controllers if controller.nqn == nqn)
        if wait is not None:
            waits[sanitize(nqn)] = wait
    return waits


def _fc_reach(host_ports: Sequence[fc.Port], remote_ports: Sequence[fc.Port]) -> Iterator[Reach]:
    for port in host_ports:
        targets = [remote for remote in remote_ports if remote.scsi_host == port.name and (remote.is_target or remote.is_nvme_target)]
        logged_in = [remote for remote in targets if remote.works]
        if not port.works:
            yield _reach(Protocol.FC, port.wwpn, Stage.LINK, set())
        elif not targets:
            yield _reach(Protocol.FC, port.wwpn, Stage.TARGET, set())
        else:
            yield _reach(Protocol.FC, port.wwpn, Stage.LUN if logged_in else Stage.LOGIN, {remote.wwpn for remote in logged_in or targets})


def _connection_reach(connections: HostConnections, iscsi_names: set[str]) -> Iterator[Reach]:
    """Yield the sessions and the controllers. Those of one initiator that get equally far are one entry."""
    targets: dict[tuple[Protocol, str, Stage], set[str]] = defaultdict(set)
    for session in connections.sessions:
        initiator, gap = session.initiator or min(iscsi_names, default=""), Stage.LUN if session.logged_in else Stage.LOGIN
        targets[Protocol.ISCSI, initiator, gap].add(f"{session.target} at {session.portal}")
    for controller in connections.controllers:
        gap = Stage.LUN if controller.works else Stage.LOGIN
        targets[Protocol.NVME, controller.host_nqn, gap].add(f"{controller.nqn} at {controller.address.traddr}")
    yield from (_reach(*key, targets[key]) for key in sorted(targets))


def _reach(protocol: Protocol, initiator: str, gap: Stage, targets: set[str]) -> Reach:
    return Reach(protocol.value, sanitize(initiator), gap.value, sorted(map(sanitize, targets))[:_MAX_TARGETS_PER_GAP])


def _host_nqns_by_subsystem(connections: HostConnections) -> dict[str, list[str]]:
    names: dict[str, set[str]] = defaultdict(set)
    for controller in connections.controllers:
        if controller.works:
            names[sanitize(controller.nqn.lower())].add(controller.host_nqn)
    return {subsystem: _names(names[subsystem]) for subsystem in sorted(names)}


def _names(names: set[str]) -> list[str]:
    return sorted(sanitize(name) for name in names if name)[:MAX_HOST_PORTS]


CONNECTIONS = Source(ConnectionFacts, ConnectionReader, interval=READ_SECONDS, follows_maps=True)

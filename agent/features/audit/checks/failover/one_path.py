"""The check that each SAN LUN in use has more than one path.

It reads the patterns of the SAN, so one rule covers maps, disks without a map and NVMe namespaces. It examines each node alone.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cache, cached_property, partial
from typing import NamedTuple

from agent.cluster.san.arrays.families import FAMILIES
from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.checks.dependence import array_address
from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, InUse, LunAccess, SanNode, SanPath
from agent.cluster.san.ports import is_pcie_port, port_name
from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.checks.examined import examined_luns
from agent.features.audit.checks.peers.namespaces import UNMASK, masked_namespaces
from agent.features.audit.checks.peers.presence import is_orchestrated
from agent.features.audit.checks.removed_disks import removed_disk_gaps
from agent.features.audit.checks.san_report import audit_of
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Result, Warn
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import BootLunFacts
from apply.cells.guests import Guests
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.files.audit.claimed_disks import software_of
from apply.health.unconfigured_luns import is_local
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import Medium, medium_of
from apply.volumes.boot.backing import PLUGIN_MOUNT
from store.health.detail import read_detail

_HIDING_GAPS = (ReportGap.UNKNOWN_USERS, ReportGap.OMITTED_NAMESPACES)
"""The gaps that can hide a LUN in use. `Check.needs_maps` covers those of multipathd."""
_UNLESS_LOCAL = "If the disk is on the SAN, add a second path. Otherwise set its `min-paths` to 1"
_CONNECT = "Connect a further controller through another host port and another array port, and store it for the next boot"
_UNLESS_BY_DESIGN = "If the namespace has one path by design, accept this warning"


class _Disk(NamedTuple):
    """The device name and the identity of a LUN's only path, and the LUN's users."""

    dev: str = ""
    path: str = ""
    users: Sequence[str] = ()
    guests: Guests | None = None


def one_path_luns(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the LUNs in use that have one path. Failed and lost paths count, because the status reports them."""
    yield from removed_disk_gaps(evidence)
    exemptions = Exemptions(evidence)
    for node in evidence.san_nodes:
        yield from (NotChecked(node.name, f"the node {gap}", settle=steps.OF_GAPS[gap]) for gap in node.gaps if gap in _HIDING_GAPS)
        examined: set[str] = set()
        for group in node.groups:
            if len(group.pattern.paths) > 1:
                examined |= group.luns
            elif group.pattern.paths and group.pattern.in_use is not InUse.NO:
                for result in _judge(exemptions, node, group):
                    examined.update(result.luns if isinstance(result, Warn) else ())
                    yield result
        yield from examined_luns(evidence, node.name, {node.subsystems.get(lun, lun) for lun in examined})


def _judge(exemptions: "Exemptions", node: SanNode, group: Group) -> Iterator[Warn | NotChecked]:
    """Yield the results for LUNs with one listed path, which may be in use."""
    pattern = group.pattern
    text, faults = "the LUN is in use, and has only one path", "one-path"
    if pattern.attachment is LunAccess.DIRECT:
        text, faults = f"{text} and no map", f"{faults} no-map"
    for lun in exemptions.remaining(node, group):
        cure = f"{exemptions.way_to_second_path(node.name, lun)}. {_UNLESS_BY_DESIGN}" if pattern.attachment is LunAccess.NVME else ""
        doubt = exemptions.doubt(node, group, lun)
        yield NotChecked.of(node.name, doubt, [lun]) if doubt else Warn(node.name, text, cure, luns=[lun], faults=faults)


def is_own_target(path: SanPath) -> bool:
    """Return whether a path leads to a target on its own node, so that it needs no cable."""
    if medium_of(path.array_port) is not Medium.IP:
        return False
    address = array_address(path.array_port).strip("[]")
    return address in (port_name(path.host_port), "::1") or address.startswith("127.")


class Exemptions:
    """The LUNs for which one path is correct, and those for which that is unknown."""

    def __init__(self, evidence: AuditEvidence) -> None:
        self._evidence = evidence
        self._masked = cache(partial(masked_namespaces, evidence))

    def way_to_second_path(self, node: str, namespace: str) -> str:
        """Return the step that gives a namespace another path."""
        return UNMASK if namespace in self._masked(node) else _CONNECT

    def remaining(self, node: SanNode, group: Group) -> list[str]:
        """Return those LUNs of a group with one path that are not exempt."""
        pattern = group.pattern
        is_direct = pattern.attachment is LunAccess.DIRECT
        # A direct disk that lacks expected paths has more, and `path-used-directly` reports it.
        if pattern.has_one_by_design or (is_direct and pattern.lacks_expected):
            return []
        remaining = [lun for lun in self.on_san(node, group) if not self._is_configured(lun)]
        return [lun for lun in remaining if not (is_direct and (node.name, lun) in self._accepted_disks)]

    def on_san(self, node: SanNode, group: Group) -> list[str]:
        """Return those LUNs of a group with one path that are neither local disks nor volumes of other software."""
        [path] = group.pattern.paths
        if is_pcie_port(path.array_port) or is_own_target(path):
            return []
        link, local = Link(node.name, path.host_port, path.array_port), {lun.wwid for lun in node.ports.local_luns or ()}
        is_direct, luns = group.pattern.attachment is LunAccess.DIRECT, []
        for lun in sorted(group.luns - local):
            # Most servers have such disks: those with an identifier of their vendor, and SAS disks without a map.
            is_typical_local = is_local(lun, 1) or (is_direct and link.medium is Medium.SAS)
            if is_typical_local and not self._leads_to_array(link, lun):
                continue
            if not _is_of_other_software(self._disk(node, group, lun)):
                luns.append(lun)
        return luns

    def doubt(self, node: SanNode, group: Group, lun: str) -> Caveat | None:
        """Return the reason why it is unknown whether a remaining LUN's one path is a weakness, if there is one."""
        pattern, [path] = group.pattern, group.pattern.paths
        link = Link(node.name, path.host_port, path.array_port)
        if not pattern.known:
            return caveat("paths-unknown", "the state of the map is unknown", steps.WAIT_FOR_STATE)
        if not pattern.paths_up:
            return NO_WORKING_PATH
        if pattern.lacks_expected or pattern.lacks_dropped or pattern.truncated:
            return caveat("paths-unknown", "the LUN should have further paths, which it does not use now", steps.ADD_PATHS)
        if link.transport is None:
            return caveat("may-be-local", "the disk has one path of an unknown transport, so it may be local", _UNLESS_LOCAL)
        if not self._leads_to_array(link, lun):
            return caveat("may-be-local", "the SAS disk has one path, and may be local", _UNLESS_LOCAL)
        if pattern.in_use is InUse.UNKNOWN and pattern.attachment is LunAccess.NVME and self._disk(node, group, lun).guests:
            why = "the namespace has one path, and the kernel does not show whether a process has just opened it"
            return caveat("use-unknown", why, self.way_to_second_path(node.name, lun))
        if pattern.in_use is InUse.UNKNOWN:
            return caveat("use-unknown", "the LUN has one path, and it is unknown whether it is in use", steps.SHOW_USERS)
        platform = self.platform(node.name)
        if platform and not any(user.startswith(("mount:/", "pv:", "zfs:", "swap")) for user in self._disk(node, group, lun).users):
            return caveat("may-be-local", "the LUN has one path, and may be a volume of {platform}", _UNLESS_LOCAL, platform=platform)
        return None

    def platform(self, node: str) -> str:
        """Return the platform that attaches volumes to a node, or an empty string."""
        facts = self._evidence.reading(node, BootLunFacts).facts
        return facts.platform if facts is not None else ""

    def _is_configured(self, lun: str) -> bool:
        """Return whether the configuration allows one path. The expected paths of maps are in their patterns too."""
        if self._evidence.config is None:
            return False
        model = self._evidence.config.model
        min_paths, expected = model.settings.min_paths, model.settings.expected_paths
        if (own := model.luns.get(lun)) is not None:
            min_paths = own.min_paths or min_paths
            expected = expected if own.expected_paths == "auto" else own.expected_paths
        return 1 in (min_paths, expected)

    @cached_property
    def _accepted_disks(self) -> set[tuple[str, str]]:
        """The nodes and disks without a map whose dependence on one path is accepted as a single point of failure."""
        evidence, accepted = self._evidence, set[tuple[str, str]]()
        if evidence.config is None:
            return accepted
        in_effect = evidence.config.san if evidence.accepted is None else evidence.accepted
        for weakness in audit_of(evidence.san).weaknesses:
            if weakness.without_map and weakness.accepted_reason(in_effect) is not None:
                accepted.update((node, lun) for node in weakness.nodes for lun in weakness.luns)
        return accepted

    def _leads_to_array(self, link: Link, lun: str) -> bool:
        """Return whether a path is known to leave the host. SAS attaches both local disks and arrays."""
        if link.medium is not Medium.SAS:
            return link.medium is not None
        san = self._evidence.san
        has_multipath_luns = any(len(group.pattern.paths) > 1 for group in san.links[link].groups)
        is_shared = self._sas_nodes[lun] > 1 and not is_local(lun, 1)
        return has_multipath_luns or is_shared or san.arrays.profile(link.array_port).family in FAMILIES

    @cached_property
    def _sas_nodes(self) -> Counter[str]:
        """The number of nodes that reach each LUN through SAS."""
        luns_by_node: dict[str, set[str]] = {}
        for link, status in self._evidence.san.links.items():
            if link.medium is Medium.SAS:
                luns_by_node.setdefault(link.node, set()).update(*(group.luns for group in status.groups))
        return Counter(lun for luns in luns_by_node.values() for lun in luns)

    @cached_property
    def _direct_disks(self) -> dict[tuple[str, str], _Disk]:
        disks = {}
        for node in self._evidence.nodes:
            for disk in self._evidence.cells.direct_disks(node).disks:
                disks[node, disk.wwid or disk.dev] = _Disk(disk.dev, disk.path, disk.used_by, disk.guests or None)
        return disks

    def _disk(self, node: SanNode, group: Group, lun: str) -> _Disk:
        if group.pattern.attachment is LunAccess.DIRECT:
            return self._direct_disks.get((node.name, lun), _Disk())
        is_native = group.pattern.attachment is LunAccess.NVME
        cells = self._evidence.namespaces[node.name].cells if is_native else self._evidence.cells.maps(node.name).cells
        if (cell := cells.get(lun)) is None:
            return _Disk()
        detail, devs = cell.read(MapDetail), read_detail(cell.measures, MapMeasures).devs
        path = detail.path_list[0].id if detail.path_list else ""
        return _Disk(devs.get(path, ""), path, detail.used_by or (), detail.guests or None)


def _is_of_other_software(disk: _Disk) -> bool:
    """Return whether software-defined storage provides the disk, or a plugin has attached it. That software decides on the paths."""
    if software_of(disk.dev, parse_path_identity(disk.path).target) is not None:
        return True
    mounts = [user.removeprefix("mount:") for user in disk.users if user.startswith("mount:")]
    return any(map(PLUGIN_MOUNT.search, mounts)) or is_orchestrated(disk.users, disk.guests)

"""The checks that the paths of a LUN do not all use one physical link of their node.

They ask `Exposures`, as `pathmesh san ok-to-stop` does. `single-interface` covers iSCSI, and `single-physical-port` all other LUNs.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from agent.cluster.san.caveats import Caveat, Retry, caveat
from agent.cluster.san.checks.exposure import Exposures
from agent.cluster.san.checks.takeover import active_links
from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, LunAccess, SanNode
from agent.cluster.san.ports import normalize_port
from agent.features.audit.checks.examined import examined_luns
from agent.features.audit.checks.failover.one_path import Exemptions, is_own_target
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Result, Statement, Warn, about, extended, stating
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import BootLunFacts
from apply.host.identity.transports import is_in_session
from store.grouping import group_by

_ARP_CURE = (
    "By default, interfaces in one subnet answer ARP requests for each other. Bind each connection to its interface, and set the sysctls "
    "arp_ignore=1 and arp_announce=2 for these interfaces, also in /etc/sysctl.d. Or give each interface its own subnet"
)


def single_interfaces(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the iSCSI LUNs whose sessions may all use one physical interface."""
    exposures, exemptions = Exposures(evidence.san), Exemptions(evidence)
    for node, facts in evidence.facts(BootLunFacts).items():
        if node not in evidence.san.nodes:
            continue
        san_node, examined = evidence.san.nodes[node], set[str]()
        if ReportGap.OMITTED_MAPS in san_node.gaps and any(group.only_iscsi for group in facts.groups):
            yield NotChecked(node, f"the node {ReportGap.OMITTED_MAPS}", settle=steps.REMOVE_UNNEEDED)
        spare_sources = {lun: group.spare_sources for group in facts.groups if group.spare_sources for lun in group.luns}
        for group, links in _cabled_groups(san_node):
            if not _is_iscsi(links):
                continue
            has_one_path = len(group.pattern.paths) == 1
            luns = exemptions.remaining(san_node, group) if has_one_path else sorted(group.luns)
            if not luns:
                continue
            names, doubt = _shared_links(evidence, exposures, group, links)
            if has_one_path and facts.platform:
                why = "the LUN has one path, and {platform} may be attaching or detaching it"
                doubt = caveat("detaching", why, steps.WAIT, platform=facts.platform)
            if doubt is not None:
                yield NotChecked.of(node, doubt, luns)
                continue
            examined.update(luns)
            for sources, members in _by_sources(luns, spare_sources).items() if names else ():
                yield _interface_warning(exposures, links, names, sources)._replace(luns=members)
        yield from examined_luns(evidence, node, examined)


def single_physical_ports(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the other LUNs whose host ports may all use one physical link. `single-failure-domain` reports those with one host port."""
    exposures = Exposures(evidence.san)
    for node in evidence.san_nodes:
        examined: set[str] = set()
        for group, links in _cabled_groups(node):
            if _is_iscsi(links) or len({link.host_port for link in links}) < 2:
                continue
            luns = sorted({node.subsystems.get(lun, lun) for lun in group.luns})
            names, doubt = _shared_links(evidence, exposures, group, links)
            if doubt is not None:
                yield NotChecked.of(node.name, doubt, luns)
                continue
            examined.update(luns)
            if names:
                cure = _ARP_CURE if len(names) > 1 else ""
                yield Warn(node.name, _about_links("all paths may use {interface} alone", names), cure, luns, " ".join(names))
        yield from examined_luns(evidence, node.name, examined)


def _cabled_groups(node: SanNode) -> Iterator[tuple[Group, list[Link]]]:
    """Yield the maps and namespaces whose paths all leave the node, with their links. Failed and lost paths count."""
    for group in node.groups:
        paths = group.pattern.paths
        if paths and group.pattern.attachment is not LunAccess.DIRECT and not any(map(is_own_target, paths)):
            links = [Link(node.name, path.host_port, path.array_port) for path in paths]
            # No standby gateway takes over for a cable. The audit of the SAN reports an active gateway behind one host port.
            active = active_links(node.name, group.pattern)
            has_several_ports = len({link.host_port for link in active}) > 1
            yield group, [link for link in links if link in active] if has_several_ports else links


def _is_iscsi(links: Sequence[Link]) -> bool:
    ports = [port for link in links if (port := link.array_port or link.host_port)]
    return bool(ports) and all(map(is_in_session, ports))


def _shared_links(evidence: AuditEvidence, exposures: Exposures, group: Group, links: Sequence[Link]) -> tuple[list[str], Caveat | None]:
    """Return the physical links each of which may carry all paths, and the reason if that is unknown."""
    names, doubt = exposures.shared_links(links)
    if doubt is not None:
        # The remedies are commands for an agent, and only `ok-to-stop` has the options of a `Retry`.
        has_remedy = evidence.config is not None and doubt.steps and not any(isinstance(step, Retry) for step in doubt.steps)
        return [], doubt if has_remedy else doubt._replace(steps=(steps.WITH_ALL_PATHS, steps.CHECK_CARDS))
    if names and (group.pattern.truncated or group.pattern.lacks_dropped):
        return [], caveat("paths-unknown", "the LUN has further paths, whose ports are unknown", steps.ADD_PATHS)
    return sorted(names), None


def _about_links(template: str, names: Sequence[str]) -> Statement:
    return about(template, interface=names[0]) if len(names) == 1 else stating(template, interface=" or ".join(names))


def _by_sources(luns: Collection[str], spare_sources: Mapping[str, tuple[str, ...]]) -> dict[tuple[str, ...], list[str]]:
    return group_by(luns, lambda lun: spare_sources.get(lun, ()))


def _interface_warning(exposures: Exposures, links: Sequence[Link], names: Sequence[str], spare_sources: Sequence[str]) -> Warn:
    """Return the warning, without LUNs, for sessions that may all use each of the interfaces in `names`. Acceptances store its key."""
    node = links[0].node
    cabling = [facts for link in links if (facts := exposures.cabling(link)) is not None]
    outgoing = {facts.outgoing for facts in cabling}
    nic = outgoing.pop() if len(outgoing) == 1 else ""
    if not nic:
        problem = _about_links("the array may send the traffic of all sessions to {interface} alone", names)
        has_several_ports = len({link.host_port for link in links}) > 1
        return Warn(node, problem, _ARP_CURE if has_several_ports else "", key=" ".join(names))
    unused: set[str] = set()
    for source in spare_sources:
        spare = Link(node, normalize_port(source), "")
        if (facts := exposures.cabling(spare)) is not None and nic not in (facts.sole or ()):
            unused |= exposures.physical_ports(spare)
    if unused:
        template = "all paths use {interface}, because the sessions through {unused} provide no path to the LUN"
        problem = stating(template, interface=nic, unused=", ".join(sorted(unused)))
        return Warn(node, problem, "Run `iscsiadm -m session --rescan`, and check the LUN masking on the array")
    problem = about("all sessions leave through {interface}", interface=nic)
    if down := ", ".join(sorted({name for facts in cabling for name in facts.down})):
        return Warn(node, extended(problem, ", because there is no link on {down}", down=down), f"Restore the link of {down}", key=nic)
    return Warn(node, problem, key=nic)

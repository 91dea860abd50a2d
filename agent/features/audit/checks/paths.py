"""The checks that each path can carry data."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from agent.cluster.san.arrays.families import port_profiles
from agent.cluster.san.arrays.identity import Arrays, group_into_arrays
from agent.cluster.san.patterns import direct_pattern
from agent.cluster.san.ports import path_ends
from agent.cluster.san.probes import NVME_NOT_PROBED, Probes, covers
from agent.features.audit.checks.core.objects import LINKS
from agent.features.audit.facts.paths import READ_ONCE
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, Examined, NotChecked, Note, Result, Warn, stating
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.paths import (
    CARRIER_CHANGES,
    CONGESTION,
    CRC_ERRORS,
    DELIVERY,
    FAILED,
    LINK_INTEGRITY,
    RETRANSMISSIONS,
    PathFacts,
    ProbedLink,
)
from apply.health.links.mtu_probe import NO_CONNECTION, NO_SEGMENT_SIZE, NOT_SOFTWARE
from apply.host.identity.transports import Medium, is_nvme, medium_of
from store.codes.audit.paths import LARGE_FRAMES_LOST, LINK_ERRORS_GROWING, MTU_DIFFERS
from store.codes.entry import Effect
from store.shell import shell_command

_ALLOW_PROBES = (
    "Keep `multipath.mtu_probe` on, and allow root to ping the portal. "
    "If the path cannot be probed, test it with `ping -M do` and full-size packets"
)
_LET_AGENT_RUN = "Let an agent run for a few minutes, and repeat the audit without `--local`"
_READ_SWITCH = f"{steps.BEYOND_THE_AUDIT}. Read the error counters of the switch port"
_PING_PATHS = f"{steps.BEYOND_THE_AUDIT}. Test each path over IP with `ping -M do` and full-size packets"
_PROBE_STEPS = {
    NO_CONNECTION: "Restore the connection to the portal, and repeat the audit",
    NOT_SOFTWARE: _PING_PATHS,
    NO_SEGMENT_SIZE: _PING_PATHS,
}
"""The steps for the paths that would not be probed even if pings were allowed."""
_JUMBO_MTU = 9000
"""Larger MTUs count as equal to this one. Drivers and admins add different allowances for headers, such as 9014 and 9216."""
_PING_HEADER_BYTES_IPV4, _PING_HEADER_BYTES_IPV6 = 28, 48
_CHECK_CABLE = "Check the cable, the optics and the switch port"
_COUNTERS = {
    CRC_ERRORS: ("CRC errors", _CHECK_CABLE),
    CARRIER_CHANGES: ("carrier changes", _CHECK_CABLE),
    RETRANSMISSIONS: ("TCP retransmissions", "Check the switch ports on the way for dropped frames, their flow control and their MTU"),
    LINK_INTEGRITY: ("fabric notifications of link errors", _CHECK_CABLE),
    CONGESTION: ("fabric notifications of congestion", "Look for a slow or oversubscribed port in the switch's log"),
    DELIVERY: ("fabric notifications of discarded frames", "Look for timeouts and routing errors in the switch's log"),
}
"""The name and the cure for each kind of counter."""


def _check_probes(evidence: AuditEvidence) -> Iterator[Result]:
    failures = []
    for node, facts in evidence.facts(PathFacts).items():
        for link in facts.links:
            if link.outcome == FAILED:
                failures.append((node, link))
            elif link.unchecked:
                is_limit = link.unchecked in (NOT_SOFTWARE, NO_SEGMENT_SIZE)
                step = _PROBE_STEPS.get(link.unchecked, _ALLOW_PROBES)
                yield NotChecked(node, f"the path to {link.portal}: {link.unchecked}", settle=step, is_limit=is_limit)
        if probed := sum(link.outcome == FAILED or not link.unchecked for link in facts.links):
            yield Examined(node, probed)
        if not facts.simulated and any(is_nvme(port.id) for port in evidence.cells.port_facts(node).array_ports):
            yield NotChecked(node, NVME_NOT_PROBED, settle=_PING_PATHS, is_limit=True)
    if failures:
        probes = Probes({node: evidence.reading(node, PathFacts) for node in evidence.nodes}, identify_arrays(evidence))
        for node, link in failures:
            yield _failure(evidence, node, link, is_broken=probes.is_broken(link))


def _failure(evidence: AuditEvidence, node: str, link: ProbedLink, *, is_broken: bool) -> Warn:
    luns: set[str] = set()
    for paths, wwids in _luns_by_paths(evidence, node):
        if any(covers(link, *ends) for ends in paths):
            luns.update(wwids)
    payload = link.packet_bytes - (_PING_HEADER_BYTES_IPV6 if ":" in link.peer else _PING_HEADER_BYTES_IPV4)
    ping = shell_command("ping", "-c", 3, "-M", "do", "-s", payload, "-I", link.device or link.source, link.peer)
    text = "the path from {source} to {portal} answers small pings, but not those of {bytes} bytes, "
    text += "unlike another path to the array" if is_broken else "and no path to the array passes"
    problem = stating(text, source=link.source, portal=link.portal, bytes=link.packet_bytes)
    cure = f"Allow an MTU of {link.packet_bytes} on every switch port of this path. Test it with `{ping}`, "
    cure += "then run `pathmesh audit --refresh`"
    if is_broken:
        effect = Effect.REFUTES if luns else None
        return Warn(node, problem, cure, sorted(luns), link.key, broken=bool(luns), failover=effect)
    # The key differs, so that accepting an array that ignores large pings never hides a path that is proven to be broken.
    consequence = "Either the array ignores large pings, or large reads and writes hang on this path"
    return Warn(node, problem, cure, key=f"{link.key} unconfirmed", consequence=consequence)


def _luns_by_paths(evidence: AuditEvidence, node: str) -> Iterator[tuple[list[tuple[str, str]], Sequence[str]]]:
    """Yield the host port and the array port of each path, with the node's LUNs that have these paths."""
    for situation, wwids in evidence.cells.maps(node).groups.items():
        yield [path_ends(path.id) for path in situation.detail.path_list], wwids
    for disk in evidence.cells.direct_disks(node).disks:
        if disk.wwid:
            yield [(path.host_port, path.array_port) for path in direct_pattern(disk).paths], [disk.wwid]


def identify_arrays(evidence: AuditEvidence) -> Arrays:
    """Return the arrays that the paths of the checked nodes lead to."""
    luns: dict[frozenset[str], set[str]] = defaultdict(set)
    for node in evidence.nodes:
        for paths, wwids in _luns_by_paths(evidence, node):
            if ports := frozenset(array_port for _, array_port in paths if array_port):
                luns[ports].update(wwids)
    labels = evidence.config.port_labels if evidence.config is not None else {}
    return group_into_arrays(luns, port_profiles(map(evidence.cells.port_facts, evidence.nodes)), labels)


def _compare_mtus(evidence: AuditEvidence) -> Iterator[Result]:
    by_portal: dict[str, set[tuple[str, str, int]]] = defaultdict(set)
    for node, facts in evidence.facts(PathFacts).items():
        for link in facts.links:
            if link.interface == "lo":
                continue  # the node is its own target
            if link.mtu:
                by_portal[link.portal].add((node, link.interface, link.mtu))
            else:
                yield NotChecked(node, f"the interface of the session to {link.portal} is unknown", settle=steps.WITH_ALL_PATHS)
    for portal, interfaces in by_portal.items():
        counts = Counter(mtu for _, _, mtu in interfaces)
        _, usual = max((count, mtu) for mtu, count in counts.items())
        for node, interface, mtu in sorted(interfaces):
            if len(interfaces) > 1:
                yield Examined(node, 1)
            if min(mtu, _JUMBO_MTU) != min(usual, _JUMBO_MTU):
                text = "{interface} has an MTU of {mtu}, but other interfaces that lead to {portal} have {usual}"
                yield Warn(node, stating(text, interface=interface, mtu=mtu, portal=portal, usual=usual), key=f"{interface}>{portal}")


def _check_counters(evidence: AuditEvidence) -> Iterator[Result]:
    for node, facts in evidence.facts(PathFacts).items():
        for reason in facts.unchecked_counters:
            if reason == READ_ONCE:  # an agent reads them again, but a local audit never does
                yield NotChecked(node, reason, settle=_LET_AGENT_RUN, is_limit=evidence.config is None)
            else:
                yield NotChecked(node, reason, settle=_READ_SWITCH, is_limit=True)
        fc_ports = [port for port in evidence.cells.port_facts(node).host_ports if medium_of(port.id) is Medium.FC]
        if (facts.links or fc_ports) and not facts.simulated and not facts.unchecked_counters:
            yield Examined(node, len(facts.links) + len(fc_ports))
        for growth in facts.growing:
            name, cure = _COUNTERS.get(growth.kind, ("errors", _CHECK_CABLE))
            if growth.serious:
                text = stating("{place} had {errors} within the last hour", place=growth.place, errors=name)
                yield Warn(node, text, f"{cure}. The warning ends within an hour of the repair", key=f"{growth.kind} {growth.place}")
            else:
                yield Note(node, f"{growth.place} had a few {name} within the last hour")


CHECKS = (
    Check(
        LARGE_FRAMES_LOST,
        "Each iSCSI path carries full-size frames",
        "The path passes multipathd's checks, but large reads and writes hang on it, so it cannot take over",
        _check_probes,
        objects=LINKS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(PathFacts,),
        in_status=True,
        is_beyond_host=True,
    ),
    Check(
        MTU_DIFFERS,
        "The nodes use the same MTU for each iSCSI portal",
        "A node with a smaller MTU may be slower, and one with a larger MTU may send frames that the network drops",
        _compare_mtus,
        objects=LINKS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(PathFacts,),
        compares_nodes=True,
    ),
    Check(
        LINK_ERRORS_GROWING,
        "The error counters of the storage links are not growing",
        "I/O over this link is delayed, and the link may fail under the load of a failover",
        _check_counters,
        objects=LINKS,
        failover=Effect.DOUBTS,
        reboot=Effect.NONE,
        needs=(PathFacts,),
    ),
)

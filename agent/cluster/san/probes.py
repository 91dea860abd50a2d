"""The meaning of the nodes' MTU probes for their links. The audit and `ok-to-stop` share these rules."""

from collections.abc import Mapping

from agent.cluster.san.arrays.identity import Arrays
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import iscsi_port
from apply.cells.audit.facts import Reading
from apply.cells.audit.paths import FAILED, PASSED, PathFacts, ProbedLink
from apply.host.identity.transports import Medium, is_in_session, is_nvme

NVME_NOT_PROBED = "NVMe connections are not probed"


def array_port_of(probed: ProbedLink) -> str:
    """Return the ID of the array port that the sessions lead to."""
    return iscsi_port(probed.portal)


def covers(probed: ProbedLink, host_port: str, array_port: str) -> bool:
    """Return whether a path with these ends may use the sessions. Without a connection, the host's address is unknown."""
    is_host_unknown = not host_port or not probed.source
    return array_port == array_port_of(probed) and (is_host_unknown or host_port == iscsi_port(probed.source))


class Probes:
    """The results of the nodes that have a current report."""

    def __init__(self, readings: Mapping[str, Reading[PathFacts]], arrays: Arrays) -> None:
        self._readings = readings
        self._links = {node: reading.facts.links for node, reading in readings.items() if reading.facts is not None}
        passed = {array_port_of(probed) for links in self._links.values() for probed in links if probed.outcome == PASSED}
        self._answering_ports = passed.union(*(arrays.of(port).ports for port in passed))
        """All ports of the arrays that are known to answer large pings."""

    def is_broken(self, probed: ProbedLink) -> bool:
        """Return whether the probe failed although another path to the same array, from any node, passed it."""
        return probed.outcome == FAILED and array_port_of(probed) in self._answering_ports

    def loses_large_frames(self, link: Link) -> bool:
        """Return whether a session over the link is broken."""
        return any(map(self.is_broken, self._results(link)))

    def has_failed(self, link: Link) -> bool:
        """Return whether a session over the link failed the probe, possibly because its array ignores large pings."""
        return any(probed.outcome == FAILED for probed in self._results(link))

    def why_unchecked(self, link: Link) -> str:
        """Return the reason why a link has no current result, or an empty string if it has one or needs none."""
        if link.node not in self._readings or not link.array_port or link.medium not in (Medium.IP, None):
            return ""
        facts, error = self._readings[link.node]
        if facts is None or error or facts.simulated:
            return error
        if not is_in_session(link.array_port):
            return NVME_NOT_PROBED if is_nvme(link.array_port) else "this version does not know the transport"
        return max((probed.unchecked for probed in self._results(link)), default="the session has not been probed yet")

    def _results(self, link: Link) -> list[ProbedLink]:
        return [probed for probed in self._links.get(link.node, ()) if covers(probed, link.host_port, link.array_port)]

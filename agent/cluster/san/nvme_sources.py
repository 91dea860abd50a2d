"""The host ports of NVMe/TCP connections that were made without a host address. Their path identities name no host port."""

from collections.abc import Iterable, Mapping

from agent.cluster.san.paths import Pattern
from apply.cells.link_ages import LinkAge
from apply.cells.ports import AMBIGUOUS, PortFacts


def nvme_sources(facts: PortFacts) -> dict[str, str]:
    """Return the host port that the kernel chose, by array port."""
    return {port.id: port.via for port in facts.array_ports if port.via not in ("", AMBIGUOUS)}


def with_sources(pattern: Pattern, sources: Mapping[str, str]) -> Pattern:
    """Return the pattern with these host ports in place of unknown ones."""
    if not sources:
        return pattern
    paths = (path._replace(host_port=path.host_port or sources.get(path.array_port, "")) for path in pattern.paths)
    return pattern._replace(paths=tuple(sorted(paths)))


def ages_by_ends(ages: Iterable[LinkAge], sources: Mapping[str, str]) -> dict[tuple[str, str], LinkAge]:
    """Return the latest change of each link, by the host port and the array port that `with_sources` gives its paths."""
    oldest_first = sorted(ages, key=lambda age: -age.seconds)
    return {(age.host_port or sources.get(age.array_port, ""), age.array_port): age for age in oldest_first}

"""The acceptances of the audit's warnings. They are stored beside those of `pathmesh san accept`, from which `check` tells them apart.

An acceptance covers the nodes and LUNs that the warning had, so the same fault elsewhere is a new warning. Only a weakness of
another object, such as an interface, also covers later LUNs. An accepted weakness warns again if something breaks.
`agent.features.audit.repairs` ends the acceptance of something broken when it is repaired.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.model.check import Warn
from agent.features.audit.san.weaknesses import ACCEPTED_PREFIX, identify
from store.codes.entry import Code
from store.document import Options

CHECK_OPTION = "check"
_ALL_LUNS = "*"
_MAX_MESSAGE_CHARS = 400


class Place(NamedTuple):
    """Sorted nodes, and the sorted LUNs that a result concerns on each of them."""

    nodes: tuple[str, ...]
    luns: tuple[str, ...]


class Acceptance(NamedTuple):
    """The ID and the reason of a stored acceptance."""

    id: str
    reason: str


class _Cover(NamedTuple):
    acceptance: Acceptance
    lun_digests: frozenset[str]
    broken: bool


def digest(text: str) -> str:
    """Return the short form in which an acceptance stores a key or a LUN."""
    return identify(text, ())


def covered_luns(value: Options) -> dict[str, frozenset[str]]:
    """Return the nodes of an acceptance, each with the digests of its LUNs."""
    covered: dict[str, frozenset[str]] = {}
    for line in value.get("covers", "").split(";"):
        nodes, _, digests = line.partition(" ")
        covered |= dict.fromkeys(filter(None, nodes.split(",")), frozenset(digests.split()))
    return covered


def with_covered_luns(value: Options, covered: Mapping[str, frozenset[str]]) -> dict[str, str]:
    """Return an acceptance with another result of `covered_luns`."""
    nodes_by_luns = defaultdict(list)
    for node in sorted(covered):
        nodes_by_luns[covered[node]].append(node)
    return {**value, "covers": ";".join(" ".join([",".join(nodes), *sorted(luns)]) for luns, nodes in nodes_by_luns.items())}


def _extent(code: Code, warning: Warn, places: Sequence[Place]) -> dict[str, str]:
    if warning.key and not warning.broken:
        lines = [f"{','.join(sorted(node for place in places for node in place.nodes))} {_ALL_LUNS}"]
    else:
        lines = [" ".join([",".join(place.nodes), *map(digest, place.luns)]) for place in places]
    return {CHECK_OPTION: code, "object": digest(warning.key), "broken": "yes" if warning.broken else "no", "covers": ";".join(lines)}


def warning_id(code: Code, warning: Warn, places: Sequence[Place]) -> str:
    """Return the ID of a folded warning. It changes with the extent, so an admin accepts only what the report has shown."""
    return identify("audit", _extent(code, warning, places).values())


def acceptance_value(code: Code, warning: Warn, places: Sequence[Place], reason: str) -> dict[str, str]:
    """Return the value that accepts a folded warning."""
    return {**_extent(code, warning, places), "reason": reason, "message": warning.evidence[:_MAX_MESSAGE_CHARS]}


class Acceptances:
    """An index of the stored acceptances."""

    def __init__(self, stored: Mapping[str, Options]) -> None:
        self.values = {
            key.removeprefix(ACCEPTED_PREFIX): stored[key]
            for key in sorted(stored)
            if key.startswith(ACCEPTED_PREFIX) and CHECK_OPTION in stored[key]
        }
        self.codes: Collection[str] = {value[CHECK_OPTION] for value in self.values.values()}
        self._covers: dict[tuple[str, str, str], list[_Cover]] = defaultdict(list)
        for name, value in self.values.items():
            for node, digests in covered_luns(value).items():
                cover = _Cover(Acceptance(name, value.get("reason", "")), digests, value.get("broken") == "yes")
                self._covers[value[CHECK_OPTION], value.get("object", ""), node].append(cover)

    def split(self, code: Code, warning: Warn) -> Iterator[tuple[Warn, Acceptance | None]]:
        """Yield the parts of a warning, each with the acceptance that covers it, if any."""
        covers = self._covers.get((code, digest(warning.key), warning.node), ()) if code in self.codes else ()
        for cover in covers:
            if warning.broken and not cover.broken:
                continue
            covered = {lun for lun in warning.luns if _ALL_LUNS in cover.lun_digests or digest(lun) in cover.lun_digests}
            rest = set(warning.luns) - covered
            if not rest:
                yield warning, cover.acceptance
                return
            if covered:
                yield warning._replace(luns=covered), cover.acceptance
                warning = warning._replace(luns=rest)
        yield warning, None

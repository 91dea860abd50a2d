"""The acceptances of the audit's warnings. They are stored beside those of the SAN's weaknesses, from which `check` tells them apart.

An acceptance covers the nodes and LUNs that the warning had, so the same fault elsewhere is a new warning. Only a weakness of
another object, such as an interface, also covers later LUNs. An accepted weakness warns again if something breaks.
`agent.features.audit.repairs` ends the acceptance of something broken when it is repaired.

An acceptance also covers only the kinds of fault that the admin saw. They are no part of the ID, because stored acceptances keep
their IDs. Several kinds on one object therefore share one stored value.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.features.audit.acceptances.released_faults import released_faults
from agent.features.audit.model.check import Warn
from agent.features.audit.san.weaknesses import identify
from store.codes.entry import Code
from store.document import ACCEPTED_PREFIX, Options

CHECK_OPTION = "check"
_FAULTS_OPTION = "faults"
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
    faults: frozenset[str] | None
    """None stands for all kinds."""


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


def acceptance_value(code: Code, warning: Warn, places: Sequence[Place], reason: str, earlier: Options | None = None) -> dict[str, str]:
    """Return the value that accepts a folded warning. It keeps the other kinds of fault of the `earlier` value with the same ID.

    It then keeps their expiry too, because they would otherwise become permanent.
    """
    period: dict[str, str] = {}
    faults, message = _faults_of(code, warning), warning.evidence[:_MAX_MESSAGE_CHARS]
    kept = _accepted_faults(earlier) if earlier else None
    if earlier and kept and not faults <= kept:
        reason, message = _appended(earlier.get("reason", ""), reason), _appended(earlier.get("message", ""), message)
        period = {name: earlier[name] for name in ("since", "expires") if name in earlier}
    faults |= kept or frozenset()
    return {**_extent(code, warning, places), **period, "reason": reason, "message": message, _FAULTS_OPTION: " ".join(sorted(faults))}


def accepting_values(
    warnings: Iterable[tuple[Code, Warn, Sequence[Place]]], reason: str, in_effect: Mapping[str, Options]
) -> dict[str, dict[str, str]]:
    """Return the values that accept these warnings, by key. Several of them can have one ID."""
    values: dict[str, dict[str, str]] = {}
    for code, warning, places in warnings:
        key = ACCEPTED_PREFIX + warning_id(code, warning, places)
        values[key] = acceptance_value(code, warning, places, reason, values.get(key) or in_effect.get(key))
    return values


def _appended(earlier: str, text: str) -> str:
    return earlier if f"; {earlier}".endswith(f"; {text}") else f"{earlier}; {text}"


def _faults_of(code: Code, warning: Warn) -> frozenset[str]:
    return frozenset(warning.faults.split() or [code])


def _accepted_faults(value: Options) -> frozenset[str] | None:
    """Return the tokens that an acceptance covers, or None if an older version has stored it and its message does not show them."""
    if _FAULTS_OPTION in value:
        return frozenset(value[_FAULTS_OPTION].split())
    message = value.get("message", "")
    is_complete = len(message) < _MAX_MESSAGE_CHARS
    faults = released_faults(message).split() if is_complete else []
    # The code is the token of a check with one kind, whose sentence may resemble that of another check.
    return frozenset([*faults, value.get(CHECK_OPTION, "")]) if faults else None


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
            faults = _accepted_faults(value)
            for node, digests in covered_luns(value).items():
                cover = _Cover(Acceptance(name, value.get("reason", "")), digests, value.get("broken") == "yes", faults)
                self._covers[value[CHECK_OPTION], value.get("object", ""), node].append(cover)

    def split(self, code: Code, warning: Warn) -> Iterator[tuple[Warn, Acceptance | None]]:
        """Yield the parts of a warning, each with the acceptance that covers it, if any."""
        covers = self._covers.get((code, digest(warning.key), warning.node), ()) if code in self.codes else ()
        for cover in covers:
            is_other_kind = cover.faults is not None and not _faults_of(code, warning) <= cover.faults
            if is_other_kind or (warning.broken and not cover.broken):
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

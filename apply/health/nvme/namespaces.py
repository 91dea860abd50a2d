"""The namespaces that a node expects of an NVMe subsystem, and those of them that are lost.

They are stored as a `Baseline` of their own, next to the baseline of the subsystem's controllers. It has two kinds of entries:
`WWID #NSID` for a namespace, and `WWID CONTROLLER` for a path to it. Only the WWID identifies a namespace. The NSID is kept for
messages, because an array may renumber a namespace or give its number to another one.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from apply.health.baseline import Acceptance, Baseline, apply_acceptance, learn_paths

BASELINE_PREFIX = "namespaces/"
"""With the NQN, the name under which the expected namespaces are stored."""
ACCEPTANCE_PREFIX = "lost-namespaces/"
"""With the NQN, the name of an acceptance under `ack/<node>/`.

It lists the WWIDs and paths that are dropped, not those that remain, because a node reports only some of its namespaces to its peers.
"""


class PresentNamespace(NamedTuple):
    """A namespace that the host has now, with the identities of the controllers that lead to it."""

    nsid: int
    controllers: frozenset[str]


class SubsystemLosses(NamedTuple):
    """The NSID of each lost namespace, and the controllers that no longer present a remaining namespace. Both are keyed by WWID."""

    namespaces: dict[str, int]
    paths: dict[str, list[str]]
    withdrawn: set[str]
    """The lost namespaces that a live controller should present, so that restoring another controller would not bring them back."""


def path_entry(wwid: str, controller: str) -> str:
    """Return the name of a namespace's path in a baseline and in an acceptance."""
    return f"{wwid} {controller}"


def learn_namespaces(
    baseline: Baseline, present: Mapping[str, PresentNamespace], controllers: Collection[str], now: float, window: float
) -> Baseline:
    """Add the present namespaces to a baseline. Paths are expected only through `controllers`.

    A namespace is expected immediately, because it can be mounted immediately. Its paths are expected after `window` seconds.
    """
    entries = {f"{wwid} #{namespace.nsid}" for wwid, namespace in present.items()}
    for entry in baseline.identities:
        wwid, _, rest = entry.partition(" ")
        if (wwid not in present) if rest.startswith("#") else (rest in controllers):
            entries.add(entry)
    paths = {path_entry(wwid, ctrl) for wwid, namespace in present.items() for ctrl in namespace.controllers if ctrl in controllers}
    # The paths through a controller that is no longer expected are given up with it. Those of removed namespaces are forgotten.
    dropped = {*baseline.identities, *(baseline.given_up or ())} - entries
    given_up = tuple(sorted(entry for entry in dropped if entry.partition(" ")[0] in present and " #" not in entry))
    baseline = replace(baseline, identities=tuple(sorted(entries)), given_up=given_up or UNSET)
    return replace(learn_paths(baseline, paths, now, window), successors={})


def expected_paths(baseline: Baseline) -> dict[str, tuple[str, ...]]:
    """Return the expected controllers of each expected namespace, by WWID."""
    paths: dict[str, tuple[str, ...]] = {}
    for entry in baseline.identities:
        wwid, _, rest = entry.partition(" ")
        paths[wwid] = paths.get(wwid, ()) + (() if rest.startswith("#") else (rest,))
    return paths


def without_namespaces(baseline: Baseline, wwids: Collection[str]) -> Baseline:
    """Return a baseline that no longer expects these namespaces."""
    if not wwids:
        return baseline
    identities, before = (
        tuple(entry for entry in entries if entry.partition(" ")[0] not in wwids) for entries in (baseline.identities, baseline.before)
    )
    return replace(baseline, identities=identities, before=before)


def accept_losses(baseline: Baseline, acceptance: Acceptance, now: float) -> Baseline:
    """Apply an acceptance once: stop expecting the namespaces and paths that it lists.

    A permanent acceptance does not extend to the namespaces that an earlier one dropped for a limited time.
    """
    listed = set(acceptance.identities)

    def without_listed(entries: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(entry for entry in entries if entry not in listed and entry.partition(" ")[0] not in listed)

    if acceptance.expires:
        accepted = apply_acceptance(baseline, replace(acceptance, identities=without_listed(baseline.identities)), now)
        return replace(accepted, attachments=baseline.attachments)
    if baseline.applied == acceptance.id:
        return baseline
    kept = without_listed(baseline.identities)
    given_up = tuple(sorted({*baseline.identities, *(baseline.given_up or ())}.difference(kept)))
    return replace(baseline, identities=kept, before=without_listed(baseline.before), applied=acceptance.id, given_up=given_up)


def find_losses(baseline: Baseline, present: Mapping[str, PresentNamespace], live: Collection[str]) -> SubsystemLosses:
    """Compare a baseline with the present namespaces. A path through a controller that is not `live` is that controller's problem."""
    lost = SubsystemLosses({}, {}, set())
    for entry in baseline.identities:
        wwid, _, rest = entry.partition(" ")
        if wwid not in present:
            if rest.startswith("#") and rest[1:].isdecimal():
                lost.namespaces[wwid] = int(rest[1:])
        elif rest in live and rest not in present[wwid].controllers:
            lost.paths.setdefault(wwid, []).append(rest)
    if lost.namespaces and live:
        expected = expected_paths(baseline)
        for wwid in lost.namespaces:
            # Until its paths have been learned, a namespace is presumed to be on all controllers.
            if not expected[wwid] or any(controller in live for controller in expected[wwid]):
                lost.withdrawn.add(wwid)
    return lost

"""The rules for when the reasons of a problem's paths replace its usual next step. This module does no I/O."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from agent.cluster.diagnosis.grouped.group import NO_ACCESS, Group
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.diagnosis.reasons.lookup import ExplainedPaths, Reasons
from agent.cluster.diagnosis.reasons.steps import LOGGED_IN, ReasonStep, reason_step
from apply.cells.path_reasons import DownPaths, Reason
from store.codes.advice import Role, as_advice
from store.codes.finding import Finding, Subject
from store.codes.maps import (
    ALL_PATHS_FAILED,
    CONTROLLER_LOST,
    FLAPPING,
    IO_HANGS,
    NAMESPACE_LOST,
    NO_PATHS,
    NOT_VISIBLE,
    PATH_FAILED,
    PATH_LOST,
    PATH_SUSPECT,
    SUSPENDED,
    TRANSITION_HANGS,
)
from store.codes.table import OVERRULES_PATHS, RISKS_DATA
from store.health.matrix import Row

DOWN_PATHS = frozenset({PATH_FAILED, PATH_SUSPECT, PATH_LOST, CONTROLLER_LOST, ALL_PATHS_FAILED, NO_PATHS, IO_HANGS, FLAPPING})
_NEEDS_ITS_OWN_STEP = OVERRULES_PATHS | RISKS_DATA | {SUSPENDED, TRANSITION_HANGS}
_MAY_BE_ANOTHER_DISK = OVERRULES_PATHS | RISKS_DATA | {NO_PATHS, NOT_VISIBLE}
_OF_ABSENT_CONNECTION = (Reason.NOT_CONNECTED, Reason.INTERFACE_DISABLED, Reason.NO_LINK, Reason.NO_ROUTE)
"""The reasons that a path can have after its session, remote port or controller was removed."""
_FITS_FLAPPING = ("", Reason.NO_LINK, Reason.ROUTER_SILENT, Reason.PORTAL_SILENT, Reason.LEFT_FABRIC)
"""The reasons that a loose cable produces. Until they last, they would only hide that the failure repeats."""


def choose_step(
    group: Group, places: Mapping[str, Sequence[str]], reasons: Reasons, outages: Outages, maps: Mapping[str, Row]
) -> ReasonStep | None:
    """Return the step for a problem that harms these LUNs on each node, or None if its usual step applies. `maps` are all rows."""
    outage = group.outage
    is_about_paths = bool(reasons) and _is_about_down_paths(group)
    if not is_about_paths and not (reasons and _may_lack_connections(group)):
        return None
    paths = [item for item in reasons.of_problem(places) if is_about_paths or item.entry.reason in _OF_ABSENT_CONNECTION]
    if outage is not None and outage.parts:
        paths = _without_reasons_of_others([item for item in paths if item.link in outage.links], outages)
    else:  # a failed part is another problem, and has its own step
        paths = [item for item in paths if not any(item.link in other.links for other in outages.causes if not other.sick)]
    is_flapping = outage.flapping if outage is not None else any(item.code == FLAPPING for item in group.findings)
    if is_flapping:
        paths = [item for item in paths if _explains_flapping(item.entry)]
    step = reason_step([_without_unsafe_remedy(item, reasons, maps) for item in paths], reasons, group.id)
    if step is None:
        return None
    names_luns = outage is not None and not outage.parts
    says_the_same = step.reason == Reason.LUN_REFUSED and names_luns
    says_less = step.key.startswith(LOGGED_IN) and (names_luns or any(item.code in NO_ACCESS for item in group.findings))
    return None if says_the_same or says_less else step


def planned_step(group: Group, places: Mapping[str, Sequence[str]], reasons: Reasons) -> ReasonStep | None:
    """Return the step for a problem that a maintenance explains. Only a path that the kernel has given up needs one."""
    paths = reasons.given_up(reasons.of_problem(places))
    if group.outage is not None:
        paths = [item for item in paths if item.link in group.outage.links]
    return reason_step(paths, reasons, group.id)


def without_guesses(item: Finding, steps: Iterable[ReasonStep]) -> Finding:
    """Return a symptom without its general steps, because those of its problems' reasons say what to do.

    The pointers to details stay. So does the offer to retire the LUN, if the reason may be that the array has removed it.
    """
    if not item.has_general_advice:
        return item
    may_be_removed = any(Reason.LUN_REFUSED in (step.reason, *step.candidates) for step in steps)
    return item._replace(
        advice=as_advice(item.advice).only(lambda step: step.role is Role.DETAILS or (may_be_removed and bool(step.retires)))
    )


def _without_reasons_of_others(paths: list[ExplainedPaths], outages: Outages) -> list[ExplainedPaths]:
    """Leave out the paths whose reason occurs only on links that also lead through another failed part. That part has the step."""
    own = {item.entry.reason for item in paths if item.link not in outages.shared_links}
    return [item for item in paths if item.entry.reason in own] if own else paths


def _explains_flapping(entry: DownPaths) -> bool:
    return entry.lasting or entry.reason not in _FITS_FLAPPING or Reason.REQUESTS_TOO_LARGE in entry.candidates


def _without_unsafe_remedy(paths: ExplainedPaths, reasons: Reasons, maps: Mapping[str, Row]) -> ExplainedPaths:
    """Withhold the command for an offline device if any node suggests that the array has removed its LUN or reused the number."""
    if paths.entry.reason != Reason.DEVICE_OFFLINE or not paths.entry.remedy:
        return paths
    luns = [device.lun for device in paths.entry.devices[:1]]  # the step names only this device
    codes = {item.code for lun in luns if lun in maps for item in maps[lun].findings}
    entries = (item.entry for item in reasons.of_problem(dict.fromkeys(reasons.san.nodes, luns)))
    is_refused = any(Reason.LUN_REFUSED in (entry.reason, *entry.candidates) for entry in entries)
    return paths._replace(entry=replace(paths.entry, remedy="")) if is_refused or codes & _MAY_BE_ANOTHER_DISK else paths


def _is_about_down_paths(group: Group) -> bool:
    """Return whether restoring the paths is the right step. A special hint, such as that of a retirement, may warn against it."""
    outage = group.outage
    if any(item.code in _NEEDS_ITS_OWN_STEP for item in group.findings):
        return False
    if outage is None:
        return all(lead.code in DOWN_PATHS and lead.has_general_advice for lead in group.leads)
    if outage.parts:
        return outage.flapping or not outage.sick
    return all(item.has_general_advice for item in group.findings if item.code in DOWN_PATHS)


def _may_lack_connections(group: Group) -> bool:
    """Return whether a new connection may end a problem that other reasons leave alone. A disk vanishes with its last connection."""
    codes = {item.code for item in group.findings}
    if not codes.isdisjoint(_NEEDS_ITS_OWN_STEP) or (group.outage is not None and group.outage.sick):
        return False
    if NAMESPACE_LOST in codes and ALL_PATHS_FAILED not in codes:  # a live controller lacks the namespace too
        return False
    losses = [item for item in group.findings if item.code in DOWN_PATHS or item.code in (NOT_VISIBLE, NAMESPACE_LOST)]
    is_led_by_a_loss = group.outage is not None or all(lead in losses for lead in group.leads)
    return is_led_by_a_loss and all(item.about is Subject.SUBSYSTEM or item.has_general_advice for item in losses)

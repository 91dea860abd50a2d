"""Native NVMe multipath as cells: a subsystem is judged by its controllers, its namespaces by the ANA states of their paths. Pure.

A controller that is live serves what is optimized on it (active) and can serve what is not (standby). A namespace that a controller cannot
reach for now (inaccessible, persistent loss) has one path less, which is the array's doing and no fault of the cable. A controller that
connects or resets keeps its former class for a while, as a path that is being checked does, but only while other controllers carry the
I/O. The kernel keeps the last ANA state of such a controller, so that state is ignored.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

import msgspec

from apply.cells.multipath_map import PathCounts
from apply.cells.nvme_subsystem import ListedController, ListedNamespace, LostNamespace, SubsystemDetail, SubsystemMeasures
from apply.health.baseline import Baseline
from apply.health.classify import SERVING, MapState, PathClass, PathExpectation, PathMemory, Redundancy, Verdict, map_verdict, settle
from apply.health.identify_paths import single_failure_domain
from apply.health.nvme.namespaces import BASELINE_PREFIX, Losses, Present, losses
from apply.host.path_identity import counted
from apply.multipathd.topology import clean
from store.codes.entry import MaybeCode
from store.codes.maps import (
    ALL_PATHS_FAILED,
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    IO_HANGS,
    NAMESPACE_LOST,
    PATH_LOST,
    PATH_SUSPECT,
    PATHS_NOT_LEARNED,
    SINGLE_FAILURE_DOMAIN,
)
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.limits import limit

MOST_NAMESPACES = limit("nvme_namespaces")
_LIVE = {"": PathClass.ACTIVE, "optimized": PathClass.ACTIVE, "non-optimized": PathClass.STANDBY, "change": PathClass.TRANSIENT}
ANA_LOST = frozenset({"inaccessible", "persistent-loss"})
_TRANSIENT = frozenset({"new", "connecting", "resetting"})
_SEVERITY = (MapState.HEALTHY, MapState.PENDING, MapState.DEGRADED, MapState.FAILED)


@dataclass(frozen=True)
class Controller:
    """One connection to a subsystem: its name in sysfs, its identity, its transport, its state in the kernel's words."""

    name: str
    id: str
    transport: str
    state: str


@dataclass(frozen=True)
class Namespace:
    """One namespace: `ana` holds the ANA state of its path by each controller's name; "" where the subsystem has no ANA."""

    nsid: int
    wwid: str
    size_bytes: int | None
    ana: Mapping[str, str]


@dataclass(frozen=True)
class Subsystem:
    """One subsystem."""

    nqn: str
    model: str
    serial: str
    firmware: str
    iopolicy: str
    controllers: tuple[Controller, ...]
    namespaces: tuple[Namespace, ...]


NvmeKey = tuple[str, str, int]
"""Subsystem, controller's identity, namespace; 0 stands for the controller itself."""


@dataclass(frozen=True)
class NvmeObserved:
    """The cells of one poll, and the memory for the next."""

    cells: list[Cell]
    memory: Mapping[NvmeKey, PathMemory]


def path_class(controller: str, ana: str) -> tuple[PathClass, MaybeCode]:
    """The class of a namespace's path by a controller in these states, and the reason code of what is wrong with it."""
    if controller in _TRANSIENT:
        return PathClass.TRANSIENT, ""
    if controller != "live":
        return PathClass.FAILED, CONTROLLER_LOST
    if ana in ANA_LOST:
        return PathClass.FAILED, ANA_INACCESSIBLE
    found = _LIVE.get(ana)
    return (PathClass.SUSPECT, PATH_SUSPECT) if found is None else (found, "")


def observe_nvme(
    subsystems: Iterable[Subsystem], baselines: Mapping[str, Baseline], before: Mapping[NvmeKey, PathMemory], now: float, wall: float
) -> NvmeObserved:
    """Judge every subsystem. `now` is in monotonic seconds, `wall` in unix seconds; `baselines` are the controllers learned, by NQN,
    and the namespaces learned (see `apply.health.nvme.namespaces`).

    A subsystem of which controllers are known and that is not there at all has failed: that is how one looks whose every connection the
    kernel has given up.
    """
    memory: dict[NvmeKey, PathMemory] = {}
    present = {each.nqn: each for each in subsystems}
    cells = []
    for nqn in sorted(present.keys() | known_subsystems(baselines)):
        controllers, namespaces = baselines.get(nqn, Baseline()), baselines.get(BASELINE_PREFIX + nqn, Baseline())
        if (subsystem := present.get(nqn)) is not None:
            lost = losses(namespaces, present_namespaces(subsystem), live(subsystem))
            cell = _judged(subsystem, controllers, lost, before, memory, now, wall)
        else:
            lost = losses(namespaces, {}, ())
            if not controllers.identities and not lost.namespaces:
                continue
            cell = _gone(nqn, controllers, wall)
        cells.append(_with_lost_namespaces(cell, lost.namespaces))
    return NvmeObserved(cells, memory)


def known_subsystems(names: Iterable[str]) -> set[str]:
    """Return the NQNs among the names of baselines. A Linux target allows any name, so the prefix `nqn.` alone does not find all."""
    return {name.removeprefix(BASELINE_PREFIX) for name in names if name.startswith(("nqn.", BASELINE_PREFIX))}


def nvme_baselines(names: Iterable[str]) -> set[str]:
    """Return the names of the baselines that belong to subsystems, and not to LUNs."""
    return {name for nqn in known_subsystems(names) for name in (nqn, BASELINE_PREFIX + nqn)}


def present_namespaces(subsystem: Subsystem) -> dict[str, Present]:
    """Return the namespaces by WWID. The WWID of a namespace that the kernel is just removing cannot be read, so it is left out."""
    ids = _identities(subsystem.controllers)
    return {
        _wwid(each): Present(each.nsid, frozenset(ids[name] for name in each.ana if name in ids))
        for each in subsystem.namespaces
        if _wwid(each)
    }


def _wwid(namespace: Namespace) -> str:
    return clean(namespace.wwid).replace(" ", "_")


def live(subsystem: Subsystem) -> frozenset[str]:
    """The identities of the controllers that are connected now."""
    ids = _identities(subsystem.controllers)
    return frozenset(ids[each.name] for each in subsystem.controllers if each.state == "live")


def connections(subsystem: Subsystem) -> frozenset[str]:
    """The identities of all controllers that are there, connected or not."""
    return frozenset(_identities(subsystem.controllers).values())


def _gone(nqn: str, baseline: Baseline, wall: float) -> Cell:
    gone = Subsystem(nqn, "", "", "", "", (), ())
    expected = PathExpectation(len(baseline.identities), baseline.source, frozenset(baseline.identities))
    detail = _detail(gone, {}, {}, expected, Verdict(MapState.FAILED, (), Redundancy.NONE), baseline)
    return Cell(NVME_SUBSYSTEM, nqn, "failed", (CONTROLLER_LOST, ALL_PATHS_FAILED), detail.told(), {}, wall)


def _with_lost_namespaces(cell: Cell, lost: Mapping[str, int]) -> Cell:
    """Mark the subsystem as failed if a namespace is lost, because all I/O to that namespace fails."""
    if not lost:
        return cell
    listed = [LostNamespace(lost[wwid], wwid).told() for wwid in sorted(lost, key=lambda wwid: (lost[wwid], wwid))[:MOST_NAMESPACES]]
    detail = {**cell.detail, "lost_namespaces": listed, "lost_namespace_count": len(lost)}
    return msgspec.structs.replace(cell, state=MapState.FAILED.value, reasons=(*cell.reasons, NAMESPACE_LOST), detail=detail)


def _carries_io(controller: Controller, ana: str) -> bool:
    return path_class(controller.state, ana)[0] in (PathClass.ACTIVE, PathClass.STANDBY)


def _paths(subsystem: Subsystem, namespace: Namespace) -> list[tuple[Controller, str]]:
    return [(each, namespace.ana[each.name]) for each in subsystem.controllers if each.name in namespace.ana]


def _awaited(subsystem: Subsystem, *, was_connected: bool) -> set[str]:
    """Return the names of the reconnecting controllers that I/O has to wait for, because no other path can carry it.

    A subsystem that is connecting for the first time has no block devices yet, so nothing waits for it.
    """
    groups = [_paths(subsystem, namespace) for namespace in subsystem.namespaces]
    if groups or was_connected:
        groups.append([(each, "") for each in subsystem.controllers])
    stalled = (paths for paths in groups if not any(_carries_io(*path) for path in paths))
    return {controller.name for paths in stalled for controller, _ in paths if controller.state in _TRANSIENT}


def _judged(
    subsystem: Subsystem,
    baseline: Baseline,
    lost: Losses,
    before: Mapping[NvmeKey, PathMemory],
    memory: dict[NvmeKey, PathMemory],
    now: float,
    wall: float,
) -> Cell:
    ids = _identities(subsystem.controllers)
    remembered = (before.get((subsystem.nqn, identity, 0)) for identity in ids.values())
    awaited = _awaited(subsystem, was_connected=any(each is not None and each.known is not None for each in remembered))

    def settled(controller: Controller, ana: str, nsid: int) -> tuple[PathClass, MaybeCode]:
        raw, reason = (PathClass.FAILED, CONTROLLER_LOST) if controller.name in awaited else path_class(controller.state, ana)
        key = (subsystem.nqn, ids[controller.name], nsid)
        cls, memory[key] = settle(raw, before.get(key), now)
        if not reason and cls in (PathClass.SUSPECT, PathClass.FAILED):
            return cls, ANA_INACCESSIBLE if controller.state == "live" else CONTROLLER_LOST
        return cls, reason

    known = frozenset(baseline.identities)
    source = baseline.source if known else "none"
    expected = PathExpectation(len(known) or None, source, known, explicit=source == "accepted", min_paths=1)
    of_controllers = {each.name: settled(each, "", 0) for each in subsystem.controllers}
    verdicts = [_verdict(of_controllers.values(), ids.values(), expected)]
    io_waits = bool(awaited)
    namespaces = []
    for namespace in subsystem.namespaces:
        paths, missing = _paths(subsystem, namespace), lost.paths.get(_wwid(namespace), [])
        found = [settled(controller, ana, namespace.nsid) for controller, ana in paths]
        found += [(PathClass.FAILED, ANA_INACCESSIBLE)] * len(missing)
        verdict = _verdict(found, (), PathExpectation(None, "none", min_paths=1), accepted=baseline.accepts_non_optimized)
        verdicts.append(verdict)
        # The kernel queues I/O as long as a live controller has a path, even if the array reports that path as inaccessible.
        io_waits |= verdict.state is MapState.FAILED and any(controller.state == "live" for controller, _ in paths)
        states = {ids[controller.name]: clean(ana) or "none" for controller, ana in paths}
        namespaces.append(
            ListedNamespace(namespace.nsid, _wwid(namespace), namespace.size_bytes, verdict.state.value, states, missing or msgspec.UNSET)
        )
    worst = max(verdicts, key=lambda verdict: _SEVERITY.index(verdict.state))
    why = [reason for verdict in verdicts for reason in verdict.reasons]
    reasons = tuple(dict.fromkeys(CONTROLLER_LOST if reason == PATH_LOST else reason for reason in why))
    if not reasons and not known and baseline.candidates and not lost.namespaces:
        reasons = (PATHS_NOT_LEARNED,)
    classes = {name: cls for name, (cls, _) in of_controllers.items()}
    detail = _detail(subsystem, ids, classes, expected, verdicts[0], baseline)
    detail = msgspec.structs.replace(detail, namespaces=_worst_namespaces(namespaces), namespace_count=len(namespaces))
    if io_waits:
        detail = msgspec.structs.replace(detail, queueing="on", flags=[IO_HANGS, *detail.flags])
    return Cell(NVME_SUBSYSTEM, subsystem.nqn, worst.state.value, reasons, detail.told(), _measures(subsystem, ids).told(), wall)


def _worst_namespaces(namespaces: Collection[ListedNamespace]) -> list[ListedNamespace]:
    """Return as many namespaces as a cell lists, ordered by NSID. Those with problems take precedence."""
    worst_first = sorted(namespaces, key=lambda each: (-_SEVERITY.index(MapState(each.state)), each.nsid))
    return sorted(worst_first[:MOST_NAMESPACES], key=lambda each: each.nsid)


def _verdict(
    found: Iterable[tuple[PathClass, MaybeCode]], present: Iterable[str], expected: PathExpectation, *, accepted: bool = False
) -> Verdict:
    """A connection that is not optimized serves I/O too, where a standby path of a SCSI disk does not.

    `accepted` means that an admin has accepted having no optimized path.
    """
    pairs = list(found)
    optimized = accepted or any(cls in SERVING for cls, _ in pairs)
    classes = [PathClass.ACTIVE if cls is PathClass.STANDBY else cls for cls, _ in pairs]
    faults = [reason for _, reason in pairs if reason]
    return map_verdict(classes, faults, list(present), expected, suspended=False, optimized=optimized)


def _identities(controllers: Sequence[Controller]) -> dict[str, str]:
    """The identity of each controller by its name; equal ones are counted."""
    counts: dict[str, int] = {}
    result = {}
    for each in sorted(controllers, key=lambda c: (c.id, len(c.name), c.name)):
        counts[each.id] = counts.get(each.id, 0) + 1
        result[each.name] = counted(clean(each.id), counts[each.id])
    return result


def _detail(
    subsystem: Subsystem,
    ids: Mapping[str, str],
    classes: Mapping[str, PathClass],
    expected: PathExpectation,
    verdict: Verdict,
    baseline: Baseline,
) -> SubsystemDetail:
    count = list(classes.values()).count
    names = sorted(ids.values())
    return SubsystemDetail(
        product=clean(subsystem.model).strip(),
        serial=clean(subsystem.serial).strip(),
        iopolicy=clean(subsystem.iopolicy),
        redundancy=verdict.redundancy.value,
        paths=PathCounts(
            usable=count(PathClass.ACTIVE) + count(PathClass.STANDBY),
            active=count(PathClass.ACTIVE),
            standby=count(PathClass.STANDBY),
            marginal=0,
            failed=count(PathClass.FAILED),
            visible=len(classes),
            expected=expected.count,
            expected_source=expected.source,
        ),
        missing_paths=sorted(expected.names - set(names)),
        flags=[SINGLE_FAILURE_DOMAIN] if single_failure_domain(names) else [],
        path_list=[
            ListedController(ids[each.name], classes[each.name].value, 0, clean(each.state))
            for each in sorted(subsystem.controllers, key=lambda c: ids[c.name])
        ],
        baseline=list(baseline.identities),
        acked=baseline.told_acceptance(),
    )


def _measures(subsystem: Subsystem, ids: Mapping[str, str]) -> SubsystemMeasures:
    return SubsystemMeasures(clean(subsystem.firmware), {ids[each.name]: each.name for each in subsystem.controllers})

"""The cells (health on this node) of native NVMe subsystems, from the controller states and each namespace's ANA states.

A path through a live controller is active if it is optimized, and standby if it is not. A namespace that is inaccessible or in
persistent loss on a controller has one path fewer. The array causes that, not the cabling.

A connecting or resetting controller keeps its previous class for a while, like a path that is being checked, but only while other
controllers carry the I/O. The kernel keeps the last ANA state of such a controller, so that state is ignored.

A subsystem without a present or lost namespace has no block device, so the loss of all its controllers is only a warning.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

import msgspec

from apply.cells.multipath_map import BLOCKED
from apply.cells.nvme_subsystem import (
    STANDBY_STATE,
    WRONG_SIZE,
    ListedController,
    ListedNamespace,
    LostNamespace,
    SubsystemDetail,
    SubsystemMeasures,
)
from apply.health.baseline import Baseline
from apply.health.classify import (
    BLOCKED_SECONDS,
    SERVING,
    TRANSIENT_SECONDS,
    USABLE,
    MapDiagnosis,
    MapHealth,
    PathClass,
    PathExpectation,
    PathMemory,
    Redundancy,
    count_paths,
    debounce_class,
    diagnose_map_paths,
)
from apply.health.identify_paths import single_failure_domain
from apply.health.nvme.namespaces import BASELINE_PREFIX, PresentNamespace, SubsystemLosses, find_losses
from apply.health.nvme.path_sizes import NvmeKey, disabled_paths, with_wrong_sizes
from apply.host.identity.path_identity import with_count_suffix
from apply.host.kernel.nvme_records import ANA_LOST, RECONNECTING_STATES, Controller, Namespace, Subsystem, controller_works
from apply.multipathd.topology import namespace_wwid, sanitize
from store.codes.entry import MaybeCode
from store.codes.maps import (
    ALL_PATHS_FAILED,
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    IO_HANGS,
    NAMESPACE_LOST,
    PATH_LOST,
    PATH_SIZE_MISMATCH,
    PATH_SUSPECT,
    PATHS_NOT_LEARNED,
    SINGLE_FAILURE_DOMAIN,
)
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.limits import limit

MAX_NAMESPACES = limit("nvme_namespaces")
MAX_LOST = limit("nvme_namespaces_in_cell")
_LIVE = {"": PathClass.ACTIVE, "optimized": PathClass.ACTIVE, "non-optimized": PathClass.STANDBY, "change": PathClass.TRANSIENT}
_TRANSIENT = RECONNECTING_STATES | {"new"}
_SEVERITY = (MapHealth.HEALTHY, MapHealth.PENDING, MapHealth.DEGRADED, MapHealth.FAILED)


class NvmeObserved(msgspec.Struct, frozen=True):
    """The cells of one poll, and the memory for the next."""

    cells: list[Cell]
    memory: Mapping[NvmeKey, PathMemory]


def classify_nvme_path(controller: str, ana: str) -> tuple[PathClass, MaybeCode]:
    """Classify a namespace's path by its controller state and ANA state. Return the class and the reason code, if any."""
    if controller in _TRANSIENT:
        return PathClass.TRANSIENT, ""
    if not controller_works(controller):
        return PathClass.FAILED, CONTROLLER_LOST
    if ana in ANA_LOST:
        return PathClass.FAILED, ANA_INACCESSIBLE
    if ana == WRONG_SIZE:
        return PathClass.FAILED, PATH_SIZE_MISMATCH
    cls = _LIVE.get(ana)
    return (PathClass.SUSPECT, PATH_SUSPECT) if cls is None else (cls, "")


def observe_nvme(
    subsystems: Iterable[Subsystem],
    baselines: Mapping[str, Baseline],
    before: Mapping[NvmeKey, PathMemory],
    now: float,
    wall: float,
    standby: Collection[str] = (),
) -> NvmeObserved:
    """Diagnose every subsystem. `now` is in monotonic seconds and `wall` in unix seconds.

    `baselines` has the learned controllers by NQN, and the learned namespaces (see `apply.health.nvme.namespaces`). A subsystem
    that has learned controllers but is absent has lost them: the kernel removes a subsystem after giving up on all of its connections.
    `standby` are the NQNs of the active/standby targets.
    """
    memory: dict[NvmeKey, PathMemory] = {}
    present = {entry.nqn: entry for entry in subsystems}
    cells = []
    for nqn in sorted(present.keys() | known_subsystems(baselines)):
        controllers, namespaces = baselines.get(nqn, Baseline()), baselines.get(BASELINE_PREFIX + nqn, Baseline())
        if (subsystem := present.get(nqn)) is not None:
            lost = find_losses(namespaces, present_namespaces(subsystem), live_controllers(subsystem))
            cell = _subsystem_cell(subsystem, controllers, lost, before, memory, now, wall, has_standby=nqn in standby)
        else:
            lost = find_losses(namespaces, {}, ())
            if not controllers.identities and not lost.namespaces:
                continue
            cell = _missing_subsystem_cell(nqn, controllers, wall)
        has_disks = bool(lost.namespaces or (subsystem and subsystem.namespaces))
        cells.append(_with_lost_namespaces(cell, lost) if has_disks else _without_outage(cell))
    return NvmeObserved(cells, memory)


def known_subsystems(names: Iterable[str]) -> set[str]:
    """Return the NQNs among the names of baselines. A Linux target allows any name, so the prefix `nqn.` alone does not find all."""
    return {name.removeprefix(BASELINE_PREFIX) for name in names if name.startswith(("nqn.", BASELINE_PREFIX))}


def nvme_baselines(names: Iterable[str]) -> set[str]:
    """Return the names of the baselines that belong to subsystems, and not to LUNs."""
    return {name for nqn in known_subsystems(names) for name in (nqn, BASELINE_PREFIX + nqn)}


def present_namespaces(subsystem: Subsystem) -> dict[str, PresentNamespace]:
    """Return the namespaces by WWID. The WWID of a namespace that the kernel is just removing cannot be read, so it is left out."""
    ids = controller_identities(subsystem.controllers)
    return {
        _wwid(namespace): PresentNamespace(namespace.nsid, frozenset(ids[name] for name in namespace.ana if name in ids))
        for namespace in subsystem.namespaces
        if _wwid(namespace)
    }


def _wwid(namespace: Namespace) -> str:
    return namespace_wwid(namespace.wwid)


def live_controllers(subsystem: Subsystem) -> frozenset[str]:
    """Return the identities of the connected controllers."""
    ids = controller_identities(subsystem.controllers)
    return frozenset(ids[controller.name] for controller in subsystem.controllers if controller_works(controller.state))


def reconnecting_controllers(subsystem: Subsystem) -> frozenset[str]:
    """Return the identities of the controllers that the kernel is trying to connect."""
    ids = controller_identities(subsystem.controllers)
    return frozenset(ids[controller.name] for controller in subsystem.controllers if controller.state in RECONNECTING_STATES)


def failing_controllers(subsystem: Subsystem) -> frozenset[str]:
    """Return the identities of the controllers that are reconnecting or dead. An orderly disconnect leads through neither state."""
    ids = controller_identities(subsystem.controllers)
    dead = (ids[controller.name] for controller in subsystem.controllers if controller.state == "dead")
    return reconnecting_controllers(subsystem).union(dead)


def all_controllers(subsystem: Subsystem) -> frozenset[str]:
    """Return the identities of all controllers, whether connected or not."""
    return frozenset(controller_identities(subsystem.controllers).values())


def _missing_subsystem_cell(nqn: str, baseline: Baseline, wall: float) -> Cell:
    gone = Subsystem(nqn, "", "", "", "", (), ())
    expected = PathExpectation(len(baseline.identities), baseline.source, frozenset(baseline.identities))
    detail = _detail(gone, {}, {}, expected, MapDiagnosis(MapHealth.FAILED, (), Redundancy.NONE), baseline)
    return Cell(NVME_SUBSYSTEM, nqn, "failed", (CONTROLLER_LOST, ALL_PATHS_FAILED), detail.to_plain(), {}, wall)


def _without_outage(cell: Cell) -> Cell:
    """Return the cell of a subsystem without namespaces. No I/O can fail or wait there."""
    if cell.state != MapHealth.FAILED:
        return cell
    flags = [flag for flag in cell.detail["flags"] if flag != IO_HANGS]
    detail = {**cell.detail, "flags": flags, "queueing": "none", "namespace_count": 0}
    return msgspec.structs.replace(cell, state=MapHealth.DEGRADED.value, reasons=(CONTROLLER_LOST,), detail=detail)


def _with_lost_namespaces(cell: Cell, losses: SubsystemLosses) -> Cell:
    """Mark the subsystem as failed if a namespace is lost, because all I/O to that namespace fails."""
    lost = losses.namespaces
    if not lost:
        return cell
    wwids = sorted(lost, key=lambda wwid: (lost[wwid], wwid))[:MAX_LOST]
    listed = [LostNamespace(lost[wwid], wwid, wwid in losses.withdrawn or msgspec.UNSET).to_plain() for wwid in wwids]
    detail = {**cell.detail, "lost_namespaces": listed, "lost_namespace_count": len(lost)}
    return msgspec.structs.replace(cell, state=MapHealth.FAILED.value, reasons=(*cell.reasons, NAMESPACE_LOST), detail=detail)


def _carries_io(controller: Controller, ana: str) -> bool:
    return classify_nvme_path(controller.state, ana)[0] in (PathClass.ACTIVE, PathClass.STANDBY)


def _paths(subsystem: Subsystem, namespace: Namespace) -> list[tuple[Controller, str]]:
    return [(controller, namespace.ana[controller.name]) for controller in subsystem.controllers if controller.name in namespace.ana]


def _awaited_controllers(subsystem: Subsystem, *, was_connected: bool) -> set[str]:
    """Return the names of the reconnecting controllers that I/O has to wait for, because no other path can carry it.

    A subsystem that is connecting for the first time has no block devices yet, so nothing waits for it.
    """
    groups = [_paths(subsystem, namespace) for namespace in subsystem.namespaces]
    if groups or was_connected:
        groups.append([(ctrl, "") for ctrl in subsystem.controllers])
    stalled = (paths for paths in groups if not any(_carries_io(*path) for path in paths))
    return {controller.name for paths in stalled for controller, _ in paths if controller.state in _TRANSIENT}


def _subsystem_cell(
    subsystem: Subsystem,
    baseline: Baseline,
    lost: SubsystemLosses,
    before: Mapping[NvmeKey, PathMemory],
    memory: dict[NvmeKey, PathMemory],
    now: float,
    wall: float,
    *,
    has_standby: bool,
) -> Cell:
    """Build the cell of an existing subsystem from its worst diagnosis, and record its path classes in `memory`."""
    ids = controller_identities(subsystem.controllers)
    subsystem = with_wrong_sizes(subsystem, ids, before, memory, now, has_standby=has_standby)
    remembered = (before.get((subsystem.nqn, identity, 0)) for identity in ids.values())
    awaited = _awaited_controllers(subsystem, was_connected=any(entry is not None and entry.last_class is not None for entry in remembered))
    # Only a controller that has been live has paths. Like a blocked path, it gets no time unless it was seen working.
    with_paths = {name for namespace in subsystem.namespaces for name in namespace.ana}
    unseen = {
        name for name in with_paths & ids.keys() if (before.get((subsystem.nqn, ids[name], 0)) or PathMemory(None)).last_class is None
    }

    def settled(controller: Controller, ana: str, nsid: int) -> tuple[PathClass, MaybeCode]:
        raw, reason = (PathClass.FAILED, CONTROLLER_LOST) if controller.name in awaited else classify_nvme_path(controller.state, ana)
        key = (subsystem.nqn, ids[controller.name], nsid)
        seconds = TRANSIENT_SECONDS if controller_works(controller.state) else 0.0 if controller.name in unseen else BLOCKED_SECONDS
        cls, memory[key] = debounce_class(raw, before.get(key), now, seconds)
        if not reason and cls in (PathClass.SUSPECT, PathClass.FAILED):
            return cls, ANA_INACCESSIBLE if controller_works(controller.state) else CONTROLLER_LOST
        return cls, reason

    learned = frozenset(baseline.identities)
    source = baseline.source if learned else "none"
    expected = PathExpectation(len(learned) or None, source, learned, explicit=source == "accepted", min_paths=1)
    of_controllers = {ctrl.name: settled(ctrl, "", 0) for ctrl in subsystem.controllers}
    diagnoses = [_diagnose_paths(of_controllers.values(), ids.values(), expected)]
    may_stand_by = {name for name, (cls, _) in of_controllers.items() if has_standby and cls in USABLE}
    io_waits = bool(awaited)
    namespaces = []
    for namespace in subsystem.namespaces:
        paths, missing = [], lost.paths.get(_wwid(namespace), [])
        for controller, ana in _paths(subsystem, namespace):
            earlier = before.get((subsystem.nqn, ids[controller.name], namespace.nsid))
            paths.append((controller, _effective_ana(ana, controller, of_controllers[controller.name][0], earlier)))
        path_classes = [settled(controller, ana, namespace.nsid) for controller, ana in paths]
        path_classes = _without_standby(paths, path_classes, may_stand_by)
        path_classes += [(PathClass.FAILED, ANA_INACCESSIBLE)] * len(missing)
        diagnosis = _diagnose_paths(path_classes, (), PathExpectation(None, "none", min_paths=1), accepted=baseline.accepts_non_optimized)
        diagnoses.append(diagnosis)
        # The kernel queues I/O as long as a live controller has a path, even if the array reports that path as inaccessible.
        io_waits |= diagnosis.state is MapHealth.FAILED and any(controller_works(controller.state) for controller, _ in paths)
        io_waits |= not paths  # only `delayed_removal_secs` keeps a namespace without paths, in order to queue its I/O
        states = {ids[controller.name]: sanitize(ana) or "none" for controller, ana in paths}
        states |= {ids[name]: WRONG_SIZE for name in disabled_paths(subsystem, namespace, has_standby=has_standby)}
        state, lost_paths = diagnosis.state.value, missing or msgspec.UNSET
        read_only = msgspec.UNSET if namespace.read_only is None else namespace.read_only
        namespaces.append(
            ListedNamespace(namespace.nsid, _wwid(namespace), namespace.size_bytes, state, states, lost_paths, read_only=read_only)
        )
    worst = max(diagnoses, key=lambda diagnosis: _SEVERITY.index(diagnosis.state))
    all_reasons = [reason for diagnosis in diagnoses for reason in diagnosis.reasons]
    reasons = tuple(dict.fromkeys(CONTROLLER_LOST if reason == PATH_LOST else reason for reason in all_reasons))
    if not reasons and not learned and baseline.candidates and not lost.namespaces:
        reasons = (PATHS_NOT_LEARNED,)
    classes = {name: cls for name, (cls, _) in of_controllers.items()}
    detail = _detail(subsystem, ids, classes, expected, diagnoses[0], baseline)
    detail = msgspec.structs.replace(detail, namespaces=_worst_namespaces(namespaces), namespace_count=len(namespaces))
    detail = msgspec.structs.replace(detail, has_standby_paths=has_standby or msgspec.UNSET)
    if io_waits:
        detail = msgspec.structs.replace(detail, queueing="on", flags=[IO_HANGS, *detail.flags])
    return Cell(NVME_SUBSYSTEM, subsystem.nqn, worst.state.value, reasons, detail.to_plain(), _measures(subsystem, ids).to_plain(), wall)


def _effective_ana(ana: str, controller: Controller, controller_class: PathClass, earlier: PathMemory | None) -> str:
    """Return a path's ANA state, but keep a refused path refused until its controller is live again.

    The kernel reads the new states shortly before that. The cell would then be degraded without showing which path is down.
    """
    is_reconnecting = controller_class in USABLE and not controller_works(controller.state)
    was_refused = earlier is not None and earlier.last_class is PathClass.FAILED
    return "inaccessible" if is_reconnecting and was_refused and ana not in ANA_LOST else ana


def _without_standby(
    paths: Sequence[tuple[Controller, str]], classes: list[tuple[PathClass, MaybeCode]], may_stand_by: Collection[str]
) -> list[tuple[PathClass, MaybeCode]]:
    """Return the classes of a namespace's paths without those on standby. If no other path is usable, they stay, as failed paths."""
    others = []
    for (controller, ana), path_class in zip(paths, classes, strict=True):
        if controller.name not in may_stand_by or ana != STANDBY_STATE:
            others.append(path_class)
    return others if any(cls in USABLE for cls, _ in others) else classes


def _worst_namespaces(namespaces: Collection[ListedNamespace]) -> list[ListedNamespace]:
    """Return as many namespaces as a cell lists, ordered by NSID. Those with problems take precedence."""
    worst_first = sorted(namespaces, key=lambda entry: (-_SEVERITY.index(MapHealth(entry.state)), entry.nsid))
    return sorted(worst_first[:MAX_NAMESPACES], key=lambda entry: entry.nsid)


def _diagnose_paths(
    paths: Iterable[tuple[PathClass, MaybeCode]], present: Iterable[str], expected: PathExpectation, *, accepted: bool = False
) -> MapDiagnosis:
    """Diagnose a set of NVMe paths. Unlike a SCSI standby path, a non-optimized NVMe path serves I/O.

    `accepted` means that an admin has accepted having no optimized path.
    """
    pairs = list(paths)
    optimized = accepted or any(cls in SERVING for cls, _ in pairs)
    classes = [PathClass.ACTIVE if cls is PathClass.STANDBY else cls for cls, _ in pairs]
    faults = [reason for _, reason in pairs if reason]
    return diagnose_map_paths(classes, faults, list(present), expected, suspended=False, optimized=optimized)


def controller_identities(controllers: Sequence[Controller]) -> dict[str, str]:
    """Return the identity of each controller by name. Equal identities are numbered."""
    counts: dict[str, int] = {}
    result = {}
    for controller in sorted(controllers, key=lambda c: (c.id, len(c.name), c.name)):
        counts[controller.id] = counts.get(controller.id, 0) + 1
        result[controller.name] = with_count_suffix(sanitize(controller.id), counts[controller.id])
    return result


def _detail(
    subsystem: Subsystem,
    ids: Mapping[str, str],
    classes: Mapping[str, PathClass],
    expected: PathExpectation,
    diagnosis: MapDiagnosis,
    baseline: Baseline,
) -> SubsystemDetail:
    names = sorted(ids.values())
    return SubsystemDetail(
        product=sanitize(subsystem.model).strip(),
        serial=sanitize(subsystem.serial).strip(),
        iopolicy=sanitize(subsystem.iopolicy),
        redundancy=diagnosis.redundancy.value,
        paths=count_paths([*classes.values()], expected),
        missing_paths=sorted(expected.names - set(names)),
        flags=[SINGLE_FAILURE_DOMAIN] if single_failure_domain(names) else [],
        path_list=[
            _listed_controller(ids[controller.name], classes[controller.name], controller)
            for controller in sorted(subsystem.controllers, key=lambda c: ids[c.name])
        ],
        baseline=list(baseline.identities),
        acked=baseline.reported_acceptance(),
    )


def _listed_controller(identity: str, cls: PathClass, controller: Controller) -> ListedController:
    is_blocked = cls in USABLE and not controller_works(controller.state)
    return ListedController(identity, cls.value, 0, sanitize(controller.state), BLOCKED if is_blocked else msgspec.UNSET)


def _measures(subsystem: Subsystem, ids: Mapping[str, str]) -> SubsystemMeasures:
    return SubsystemMeasures(sanitize(subsystem.firmware), {ids[controller.name]: controller.name for controller in subsystem.controllers})

"""The namespaces of a subsystem's cell as cells of their own, in the form of a map's, so that the rules for LUNs apply to them.

These cells are derived where they are needed, and are never published.
"""

from collections.abc import Iterable

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.multipath_map import ListedPath, MapDetail
from apply.cells.nvme_subsystem import FORMER_SUFFIX, WRONG_SIZE, ListedNamespace, NamespaceUsers, SubsystemDetail
from apply.health.classify import USABLE, PathClass, PathExpectation, count_paths
from apply.health.nvme.cells import classify_nvme_path
from apply.host.kernel.nvme_records import ANA_LOST, controller_works
from store.codes.entry import Code
from store.codes.maps import ANA_INACCESSIBLE, DETACHING, NAMESPACE_LOST, NAMESPACE_REPLACED, NO_OPTIMIZED, PATH_SIZE_MISMATCH, PATH_SUSPECT
from store.codes.table import HANGS_IO, STOPS_IO, needs_action
from store.health.cells import MULTIPATH_MAP, Cell, CellView
from store.limits import limit

_MAX_LISTED = limit("nvme_namespaces")
_NO_USERS = NamespaceUsers()


def namespace_cells(cell: CellView) -> dict[str, Cell]:
    """Return the listed namespaces by WWID. A lost one is `missing`, and has the users of its former device."""
    return _namespace_cells(cell, cell.read(SubsystemDetail))


def disk_cells(cell: CellView) -> dict[str, Cell]:
    """Return all that guests may use in a subsystem: the `namespace_cells`, and two more kinds.

    The former device of a namespace that has returned is `failed`. The namespaces that the cell omits share one cell under the NQN.
    """
    detail = cell.read(SubsystemDetail)
    cells = _namespace_cells(cell, detail)
    for wwid in replaced_namespaces(detail):
        name = wwid + FORMER_SUFFIX
        cells[name] = _lun_cell(cell, name, "failed", [NAMESPACE_REPLACED], _with_users(MapDetail(), detail, name))
    if not lists_all(detail) or omits_losses(detail):
        cells[cell.id] = _lun_cell(cell, cell.id, cell.state, cell.reasons, MapDetail(paths=detail.paths, flags=detail.flags))
    return cells


def supersedes(namespace: CellView, other: CellView | None) -> bool:
    """Return whether a namespace's cell takes precedence over another cell that the same node has for its WWID.

    A namespace that has moved to another subsystem or to a map is also lost in its old subsystem.
    """
    return other is None or other.state == "missing" or namespace.state != "missing"


def lists_all(detail: SubsystemDetail) -> bool:
    """Return whether a cell lists every namespace that its node has."""
    return (detail.namespace_count or 0) <= min(len(detail.namespaces or ()), _MAX_LISTED)


def omits_losses(detail: SubsystemDetail) -> bool:
    """Return whether a node has lost more namespaces than its cell lists. Any namespace that the cell lacks may be among them."""
    return (detail.lost_namespace_count or 0) > len(detail.lost_namespaces or ())


def replaced_namespaces(detail: SubsystemDetail) -> list[str]:
    """Return the namespaces that have returned as a new device, while the former one is still in use."""
    users = detail.namespace_users or {}
    return [item.wwid for item in (detail.namespaces or ())[:_MAX_LISTED] if users.get(item.wwid + FORMER_SUFFIX, _NO_USERS).used_by]


def _namespace_cells(cell: CellView, detail: SubsystemDetail) -> dict[str, Cell]:
    cells = {}
    for lost in (detail.lost_namespaces or ())[:_MAX_LISTED]:
        missing = _with_users(MapDetail(baseline=detail.baseline), detail, lost.wwid + FORMER_SUFFIX)
        cells[lost.wwid] = _lun_cell(cell, lost.wwid, "missing", [NAMESPACE_LOST], missing)
    for namespace in (detail.namespaces or ())[:_MAX_LISTED]:
        if namespace.wwid:
            cells[namespace.wwid] = _present_cell(cell, detail, namespace)
    return cells


def _present_cell(cell: CellView, subsystem: SubsystemDetail, namespace: ListedNamespace) -> Cell:
    paths, is_refused = [], bool(namespace.missing_paths)
    for controller in subsystem.path_list:
        if (ana := namespace.paths.get(controller.id)) is None:
            continue
        cls = controller.cls
        if subsystem.is_standby(ana) and cls in USABLE and namespace.state != "failed":
            cls = PathClass.STANDBY
        elif controller_works(controller.state):  # the kernel keeps the last ANA state of any other controller
            cls = classify_nvme_path(controller.state, "" if ana == "none" else ana)[0]
            is_refused |= cls not in USABLE and ana != WRONG_SIZE
        elif ana in ANA_LOST:  # the path had already failed before its controller began to reconnect
            cls = PathClass.FAILED
        paths.append(ListedPath(controller.id, str(cls), dev_state=controller.dev_state or ""))
    classes = [PathClass(path.cls) if path.cls in set(PathClass) else PathClass.SUSPECT for path in paths]

    def applies(code: Code) -> bool:
        if code in (NAMESPACE_LOST, NAMESPACE_REPLACED):
            return False
        if code in STOPS_IO or code in HANGS_IO:
            return namespace.state == "failed"
        if code in (ANA_INACCESSIBLE, PATH_SUSPECT):
            return is_refused
        if code == PATH_SIZE_MISMATCH:
            return WRONG_SIZE in namespace.paths.values()
        return code != NO_OPTIMIZED or PathClass.ACTIVE not in classes

    reasons, missing = list(filter(applies, cell.reasons)), [*subsystem.missing_paths, *(namespace.missing_paths or ())]
    # The node diagnoses a namespace only by the controllers that it still has.
    is_degraded = namespace.state == "healthy" and (bool(missing) or any(map(needs_action, reasons)))
    detail = MapDetail(
        product=subsystem.product,
        size_bytes=namespace.size_bytes,
        read_only=namespace.read_only,
        paths=count_paths(classes, PathExpectation(len(paths) + len(missing), subsystem.paths["expected_source"])),
        missing_paths=missing,
        flapping_paths=subsystem.flapping_paths,
        flags=list(filter(applies, subsystem.flags)),
        path_list=paths,
    )
    state = "degraded" if is_degraded else namespace.state
    return _lun_cell(cell, namespace.wwid, state, reasons, _with_users(detail, subsystem, namespace.wwid))


def _with_users(detail: MapDetail, subsystem: SubsystemDetail, device: str) -> MapDetail:
    users = (subsystem.namespace_users or {}).get(device, _NO_USERS)
    return detail if users.used_by is UNSET and users.guests is UNSET else replace(detail, used_by=users.used_by, guests=users.guests)


def _lun_cell(subsystem: CellView, name: str, state: str, reasons: Iterable[Code], detail: MapDetail) -> Cell:
    """Return a namespace's cell. It is no more certain than its subsystem's, which is `pending` while a host boots."""
    excuses_paths = subsystem.state == "pending" or DETACHING in subsystem.reasons
    if subsystem.state == "unknown" or (excuses_paths and state != "healthy"):
        state, reasons = subsystem.state, subsystem.reasons
    return Cell(MULTIPATH_MAP, name, state, tuple(reasons), detail.to_plain(), {}, subsystem.observed_at)

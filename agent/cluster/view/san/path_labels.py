"""The labels of paths, from the names that admins gave to their ports. No snapshot of the SAN is built for them."""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache, partial
from typing import Protocol

from agent.cluster.diagnosis.path_text import Labeller, label_key, label_paths, label_ports
from agent.cluster.san.ports import path_ends, port_name
from agent.cluster.san.renamed_ports import with_inherited_labels
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.rows import Matrix
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.situations import split_cell
from apply.host.identity.transports import is_in_session
from store.health.cells import NVME_SUBSYSTEM, CellView
from store.shell import in_sentence


class LabelInputs(ReportedCells, Protocol):
    """The inputs of this module. `ClusterView` provides them."""

    matrix: Matrix

    @property
    def config(self) -> ConfigView: ...


def path_labeller(view: LabelInputs) -> Labeller:
    """Return the labeller for the current names. It does not touch the view, so a worker thread may call it."""
    return _labeller(tuple(_port_names(view).items()))


@lru_cache(maxsize=1)
def _labeller(names: tuple[tuple[str, str], ...]) -> Labeller:
    """Return the same object for the same names, so that evidence which contains it can be compared."""
    return partial(label_paths, partial(_label, dict(names))) if names else str


def port_labeller(view: LabelInputs) -> Labeller:
    """Return a labeller like `path_labeller` that also names single ports."""
    with_paths, names = path_labeller(view), {port_name(port): name for port, name in _port_names(view).items()}
    return lambda text: label_ports(names, with_paths(text))


def path_labels(view: LabelInputs, cells: Iterable[CellView | None]) -> dict[str, str]:
    """Return the field `path_labels` of a response that shows these cells of maps or NVMe subsystems."""
    if not (names := _port_names(view)):
        return {}
    identities: set[str] = set()
    for cell in filter(None, cells):
        detail = split_cell(cell).situation.detail
        identities.update((path.id for path in detail.path_list), detail.missing_paths, detail.flapping_paths or ())
    return {label_key(identity): label for identity in sorted(identities) if (label := _label(names, label_key(identity)))}


def sample_cells(view: LabelInputs, nodes: Iterable[str]) -> Iterator[CellView]:
    """Yield cells that together have all paths of these nodes: one map in each situation, and the NVMe subsystems."""
    subsystems = view.matrix.rows(NVME_SUBSYSTEM)
    for node in nodes:
        maps = view.maps(node)
        yield from (maps.cells[wwids[0]] for wwids in maps.groups.values())
        yield from filter(None, (view.cell(node, NVME_SUBSYSTEM, nqn) for nqn in subsystems))


def _port_names(view: LabelInputs) -> dict[str, str]:
    if not any(label.name for label in view.config.port_labels.values()):
        return {}
    labels = with_inherited_labels(view.config.port_labels, map(view.port_facts, view.node_names()))
    return {port: in_sentence(label.name) for port, label in labels.items() if label.name}


def _label(names: Mapping[str, str], key: str) -> str | None:
    """Return the label for a key, or None if neither port has a name."""
    ends = path_ends(f"{key},*,*" if is_in_session(key) else key)
    if names.keys().isdisjoint(ends):
        return None
    return " > ".join(names.get(port) or port_name(port) or "unknown port" for port in ends)

"""The rules for whether `pathmesh accept` may end the warning about lost paths. This module does no I/O.

The command and the hint that offers it use the same rules.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from agent.cluster.diagnosis.cause_hints import REMOVED_ON_PURPOSE
from agent.cluster.diagnosis.outages import Link, Outage, Rows
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.rows.layouts import layout_of
from agent.cluster.san.ports import path_ends
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import split_cell
from apply.health.classify import USABLE
from store.codes.advice import NO_ADVICE, Advice
from store.codes.maps import CONTROLLER_LOST, PATH_LOST
from store.health.matrix import CellState, EffectiveCell, Row
from store.shell import shell_command

LOSS_CODES = frozenset({PATH_LOST, CONTROLLER_LOST})


def is_on_links(links: Collection[Link], node: str, path: str) -> bool:
    """Return whether a path may lead over one of the links. NVMe controllers and broken iSCSI sessions may lack their host port."""
    host_port, array_port = path_ends(path)
    if host_port and array_port:
        return (node, host_port, array_port) in links
    return any(node == name and host_port in ("", host) and array_port in ("", array) for name, host, array in links)


def unusable_paths(detail: MapDetail) -> list[str]:
    """Return the paths that still exist on the host, but do not work."""
    return [path.id for path in detail.path_list if path.cls not in USABLE]


def dead_array_ports(rows: Rows, ports: Iterable[str]) -> list[str]:
    """Return those of the array ports to which no node has a working path.

    Such a port may belong to a controller that is down. `san ok-to-stop` knows that only as long as paths to the port are expected.
    """
    dead = set(ports) - {""}
    for _, detail in _distinct_details(row for kind in KINDS_WITH_PATHS for row in rows[kind].values()):
        dead.difference_update(path_ends(path)[1] for path in detail.path_ids(*USABLE))
        if not dead:
            break
    return sorted(dead)


def forget_command(ports: Sequence[str]) -> str:
    """Return the command that retires these array ports."""
    return shell_command("pathmesh", "san", "forget", *ports, "--reason", "TEXT")


def removal_hint(outage: Outage | None, places: Mapping[str, Sequence[str]], rows: Rows) -> Advice:
    """Return what to run if the lost paths of a problem were removed on purpose. It is empty if no command applies.

    `places` are its LUNs by node. A problem without an `outage` covers all their paths on those nodes.
    """

    def is_covered(node: str, path: str) -> bool:
        return node in places if outage is None else is_on_links(outage.links, node, path)

    names = set().union(*places.values())
    harmed = (row for kind in KINDS_WITH_PATHS for name in names if (row := rows[kind].get(name)))
    ports: set[str] = set()
    for node, detail in _distinct_details(harmed):
        if any(is_covered(node, path) for path in unusable_paths(detail)):
            return NO_ADVICE
        ports.update(path_ends(path)[1] for path in detail.missing_paths if is_covered(node, path))
    if dead := dead_array_ports(rows, ports):
        if outage is not None and outage.is_unplugged:  # nothing suggests that the array ports are gone, and `accept` would refuse
            return NO_ADVICE
        return Advice.of(f"If the {'port was' if len(dead) == 1 else 'ports were'} removed permanently, run `{forget_command(dead)}`")
    return REMOVED_ON_PURPOSE if ports or outage is None else NO_ADVICE


def _distinct_details(rows: Iterable[Row]) -> Iterator[tuple[str, MapDetail]]:
    """Yield the current details of the rows with their nodes. Rows that share a layout have the same paths, and are read once."""
    for layout in dict.fromkeys(map(layout_of, rows)):
        for node, effective in layout.cells.items():
            if (detail := _current_detail(effective)) is not None:
                yield node, detail


def _current_detail(effective: EffectiveCell) -> MapDetail | None:
    if effective.cell is None or effective.state is CellState.UNKNOWN:
        return None
    return split_cell(effective.cell).situation.detail

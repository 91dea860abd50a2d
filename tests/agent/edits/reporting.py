"""In-memory nodes that report given cells, and the SAN that such cells describe."""

from agent.cluster.san.labels import LABEL_PREFIX
from apply.cells.multipath_map import no_paths
from apply.cells.ports import ArrayPort, PortFacts
from store.health.cells import MULTIPATH_MAP, SAN_PORTS, Cell
from store.replica.feature_level import LEVEL_KEY, MAX_LEVEL, level_value
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

WWID = "3624a93700000000000000000000000a1"
A0, A1, B0, B1 = ARRAY_PORTS = [f"fc:524a937000bb02{number}" for number in ("00", "01", "10", "11")]
"""Two ports of each of two controllers. The last digit is the fabric."""
HOST_PORTS = [f"fc:2100000e1e00010{fabric}" for fabric in (0, 1)]
FLASH_ARRAY = Cell(
    SAN_PORTS, "node", "healthy", (), PortFacts(array_ports=[ArrayPort(port, "PURE", "FlashArray") for port in ARRAY_PORTS]).to_plain()
)
"""The facts from which a rule derives the controllers of `ARRAY_PORTS`."""


async def reporting(memory_cluster, *, level=MAX_LEVEL, **cells_by_node):
    """Start the named nodes, and return n1 when it has their cells."""
    cluster = memory_cluster(*cells_by_node)
    n1 = cluster["n1"]
    await n1.writer.record({LEVEL_KEY: level_value(level)})
    for name, cells in cells_by_node.items():
        cluster[name].runner.observe({cell.key: cell for cell in (node_facts_cell(daemon="running"), *cells)}.values())

    def has_arrived():
        for node in cluster.nodes.values():
            node.tick()
        has_cells = all(n1.view.cell(name, *cell.key) for name, cells in cells_by_node.items() for cell in (node_facts_cell(), *cells))
        return has_cells and len(n1.view.fresh_nodes()) == len(cells_by_node)

    await until("n1 has all reports", has_arrived)
    return n1


def lun_cell(*paths, wwid=WWID, state="healthy", reasons=(), path_fields=None, **detail):
    """Return a map whose paths are active, unless `path_fields` has another class."""
    listed = [{"id": path, "class": "active", **(path_fields or {})} for path in paths]
    usual = {"paths": {**no_paths(), "visible": len(paths)}, "path_list": listed, "baseline": list(paths)}
    return Cell(MULTIPATH_MAP, wwid, state, reasons, usual | detail)


def lun_on(*ports, wwid=WWID):
    """Return a map with one path to each of these array ports."""
    return lun_cell(*(f"fc:0x{HOST_PORTS[int(port[-1])][3:]}>0x{port[3:]}" for port in ports), wwid=wwid)


async def store_labels(node, field, texts_by_port):
    """Store labels without the checks of `label_ports`."""
    await node.writer.record({LABEL_PREFIX + port: {field: text} for port, text in texts_by_port.items()})

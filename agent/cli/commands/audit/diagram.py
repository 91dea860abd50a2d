"""The SAN as a static SVG drawing: the nodes on the left, the arrays' controllers on the right, and one line for each link."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import NamedTuple

from agent.cli.terminal.output import printable_line
from agent.responses.san import SanJson, SanPartJson
from store.errors import abbreviate_list

MAX_DRAWN_NODES = 6
"""With more nodes, those with the same cabling are drawn once, so that the drawing fits on a page."""
_WIDTH, _BOX_WIDTH, _ROW, _GAP, _MARGIN = 900, 300, 20, 14, 10
_MAX_LABEL_CHARS = 42
_LINE_CLASSES = {"up": "up", "degraded": "down", "down": "down"}


class _Wire(NamedTuple):
    """A link. An end is the ID of a port, or a stand-in if the port is unknown."""

    host_port: str
    array_port: str
    state: str


class _Box(NamedTuple):
    title: str
    ports: Sequence[str]


def san_svg(san: SanJson) -> str:
    """Return the drawing, or an empty string if no port is known."""
    parts = {part["id"]: part for part in san["parts"]}
    wires: dict[str, list[_Wire]] = defaultdict(list)
    for link in san["links"]:
        if link["host_port"] or link["array_port"]:
            state = "degraded" if link["state"] == "up" and link["paths_down"] > link["dead_lun_paths"] else link["state"]
            wires[link["node"]].append(_Wire(link["host_port"] or f"?{link['node']}", link["array_port"] or "?", state))
    if not wires:
        return ""
    hosts, drawn = [], []
    for nodes in _alike_nodes(wires):
        title = nodes[0] if len(nodes) == 1 else f"{nodes[0]} (also {abbreviate_list(nodes[1:], 2)})"
        hosts.append(_Box(title, sorted({wire.host_port for wire in wires[nodes[0]]})))
        drawn += wires[nodes[0]]
    controllers = _controllers({wire.array_port for wire in drawn}, parts)
    height = max(_height(hosts), _height(controllers))
    rows: dict[str, int] = {}
    boxes = [*_column(hosts, 1, height, parts, rows), *_column(controllers, _WIDTH - _BOX_WIDTH - 1, height, parts, rows)]
    lines = [_line(rows[wire.host_port], rows[wire.array_port], wire.state) for wire in sorted(drawn, key=lambda wire: wire.state != "up")]
    head = f'<svg viewBox="0 0 {_WIDTH} {height}" role="img" aria-label="The links between the ports of the nodes and the arrays">'
    return "\n".join([head, *lines, *boxes, "</svg>"])


def _alike_nodes(wires: Mapping[str, Sequence[_Wire]]) -> list[list[str]]:
    """Return the nodes in groups whose ports reach the same array ports in the same states."""
    if len(wires) <= MAX_DRAWN_NODES:
        return [[node] for node in sorted(wires)]
    groups = defaultdict(list)
    for node in sorted(wires):
        targets = defaultdict(list)
        for wire in sorted(wires[node]):
            targets[wire.host_port].append((wire.array_port, wire.state))
        groups[tuple(sorted(map(tuple, targets.values())))].append(node)
    return list(groups.values())


def _controllers(ports: set[str], parts: Mapping[str, SanPartJson]) -> list[_Box]:
    grouped = defaultdict(list)
    for port in sorted(ports):
        part = parts.get(port)
        grouped[(part["array"] or "", part["controller"] or "") if part else ("", "")].append(port)
    boxes = []
    for (array, controller), members in sorted(grouped.items()):
        name = parts[array]["name"] if array in parts else "array"
        boxes.append(_Box(f"{name}, {controller}" if controller else name, members))
    return boxes


def _height(boxes: Sequence[_Box]) -> int:
    return sum(_box_height(box) + _GAP for box in boxes)


def _box_height(box: _Box) -> int:
    return _ROW * (len(box.ports) + 1) + _MARGIN


def _column(boxes: Sequence[_Box], left: int, height: int, parts: Mapping[str, SanPartJson], rows: dict[str, int]) -> Iterator[str]:
    """Yield the boxes, centred vertically, and record the height of each port in `rows`."""
    top = (height - _height(boxes) + _GAP) // 2
    for box in boxes:
        yield f'<rect x="{left}" y="{top}" width="{_BOX_WIDTH}" height="{_box_height(box)}" rx="5"/>'
        yield f'<text class="name" x="{left + _MARGIN}" y="{top + _ROW}">{_label(box.title)}</text>'
        for number, port in enumerate(box.ports, 2):
            rows[port] = top + number * _ROW - 4
            yield f'<text x="{left + _MARGIN}" y="{top + number * _ROW}">{_label(_port_name(parts.get(port)))}</text>'
        top += _box_height(box) + _GAP


def _port_name(part: SanPartJson | None) -> str:
    if part is None:
        return "unknown port"
    is_named = part["fabric"] is not None and not part["fabric"].startswith("fabric@")
    return f"{part['name']} (fabric {part['fabric']})" if is_named else part["name"]


def _label(text: str) -> str:
    half = _MAX_LABEL_CHARS // 2
    text = printable_line(text)
    return escape(text if len(text) <= _MAX_LABEL_CHARS else f"{text[:half]}…{text[1 - half :]}")


def _line(start: int, end: int, state: str) -> str:
    left, middle, right = _BOX_WIDTH + 1, _WIDTH // 2, _WIDTH - _BOX_WIDTH - 1
    return f'<path class="{_LINE_CLASSES.get(state, "unknown")}" d="M{left} {start}C{middle} {start} {middle} {end} {right} {end}"/>'

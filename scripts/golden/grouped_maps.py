"""Golden files for the grouped format of a node's maps: a stream with pages and reports, and the plain cells that it stands for."""

from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from apply.cells.map_reports import MapWriter
from scripts.golden.cells import map_samples
from store.health.cells import NODE_FACTS, Cell
from store.health.storage_format import encode_stream
from store.health.streams import OwnStream


def grouped_map_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file. The stream has a free slot, and a report that is partly superseded."""
    cells = [replace(cell, id=f"36{number:04x}") for number, (_, cell) in enumerate(map_samples())]
    own, writer = OwnStream("n2", b"2" * 16, 1, lambda _: b"s" * 64, 0), MapWriter()
    alike = [replace(cells[0], id=wwid) for wwid in ("36ffff", cells[0].id, cells[1].id)]
    for polled in ([*alike, *cells[2:]], cells):
        own.report(writer.write([*polled, Cell(NODE_FACTS, "node", "healthy")]), 0)
    yield "stream.row", encode_stream(own.stream)
    yield "plain.json", msgspec.json.encode(cells)

"""Golden files for the two database rows that store a peer's health: the full stream and the changes since."""

from collections.abc import Iterator

from store.health.cells import MULTIPATH_MAP, Cell
from store.health.storage_format import encode_stream, encode_stream_incrementally
from store.health.streams import OwnStream


def health_row_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    own, healthy = OwnStream("n2", b"2" * 16, 1, lambda _: b"s" * 64, 0), Cell(MULTIPATH_MAP, "3600a", "healthy")
    own.report([healthy, Cell(MULTIPATH_MAP, "3600b", "healthy")], 0)
    yield "whole.row", encode_stream(own.stream)
    own.report([healthy, Cell(MULTIPATH_MAP, "3600b", "failed", detail={"alias": "b"})], 0)
    yield "since.row", b"".join(encode_stream_incrementally(own.stream, [own.stream.entries[MULTIPATH_MAP, "3600b"]]))

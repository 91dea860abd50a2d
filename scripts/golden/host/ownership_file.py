"""Golden files for the ownership file and a drop-in with its checksum. A node must recognize both after losing all other state."""

from collections.abc import Iterator

from msgspec.structs import replace

from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark, encode_watermark
from apply.files.header import with_header
from apply.files.ownership_file import OwnershipRecord, encode_ownership

HOST = "0123456789abcdef0123456789abcdef"
WRITTEN = OwnershipRecord(7, {"90-pathmesh.conf": "ab" * 32}, {"3600a": "vmpool-a", "3600b": "3600b"})
WRITTEN_FOR_CLUSTER = replace(WRITTEN, cluster="c1" * 16)
GUARD_WITH_MODE = Watermark(NodeIdentity("n1", bytes(16), "c1" * 16, "san"), epoch=3, mode="monitor")


def origin_files() -> Iterator[tuple[str, bytes]]:
    """Yield the ownership file that names its cluster, and the guard file that has the node's mode."""
    yield "written.json", encode_ownership(WRITTEN_FOR_CLUSTER, HOST)
    yield "guard", encode_watermark(GUARD_WITH_MODE)


def ownership_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    yield "written.json", encode_ownership(WRITTEN, HOST)
    yield "90-pathmesh.conf", with_header('multipaths {\n\tmultipath {\n\t\talias "vmpool-a"\n\t\twwid "3600a"\n\t}\n}\n', "d" * 64)

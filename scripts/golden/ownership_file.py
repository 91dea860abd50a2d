"""Golden files for the ownership file and a drop-in with its checksum. A node must recognize both after losing all other state."""

from collections.abc import Iterator

from apply.files.header import headed
from apply.files.ownership_file import Written, encode_written

HOST = "0123456789abcdef0123456789abcdef"
WRITTEN = Written(7, {"90-pathmesh.conf": "ab" * 32}, {"3600a": "vmpool-a", "3600b": "3600b"})


def note_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file."""
    yield "written.json", encode_written(WRITTEN, HOST)
    yield "90-pathmesh.conf", headed('multipaths {\n\tmultipath {\n\t\talias "vmpool-a"\n\t\twwid "3600a"\n\t}\n}\n', "d" * 64)

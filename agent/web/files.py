"""The page's own files: read once, served from memory under their names, checked by entity tag."""

import hashlib
from pathlib import Path
from typing import NamedTuple

from starlette.responses import Response

from agent.web.bundler import ENTRY, join_modules

STATIC = Path(__file__).with_name("static")
TYPES = {
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".svg": "image/svg+xml",
}


class File(NamedTuple):
    """One file: what it is, and the hash of its bytes as an entity tag."""

    data: bytes
    media_type: str
    etag: str

    def answer(self, if_none_match: str = "") -> Response:
        """The whole file, or that it has not changed. A browser asks each time, so that it never mixes two versions of the page."""
        headers = {"etag": self.etag, "cache-control": "no-cache"}
        if self.etag in if_none_match:
            return Response(status_code=304, headers=headers)
        return Response(self.data, 200, headers, self.media_type)


def load_files(directory: Path = STATIC) -> dict[str, File]:
    """What is served of a directory, by its path in it."""
    texts = read_sources(directory)
    if ENTRY in texts:
        texts |= join_modules({name: text for name, text in texts.items() if name.endswith(".js")})
    return {name: file_of(Path(name).suffix, text.encode()) for name, text in texts.items()}


def read_sources(directory: Path = STATIC) -> dict[str, str]:
    """Every file below the directory of a type that is served, as it is written."""
    paths = (path for path in sorted(directory.rglob("*")) if path.suffix in TYPES and path.is_file())
    return {path.relative_to(directory).as_posix(): path.read_text(encoding="utf-8") for path in paths}


def file_of(suffix: str, data: bytes) -> File:
    """What is served of these bytes."""
    return File(data, TYPES[suffix], f'"{hashlib.sha256(data).hexdigest()[:32]}"')

"""The static files of the web page, read once and served from memory with ETag validation."""

import hashlib
from pathlib import Path
from typing import NamedTuple

from starlette.responses import Response

STATIC = Path(__file__).with_name("static")
MEDIA_TYPES = {
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".svg": "image/svg+xml",
}


class StaticFile(NamedTuple):
    """A static file with its media type. The ETag is a hash of the content."""

    data: bytes
    media_type: str
    etag: str

    def response(self, if_none_match: str = "") -> Response:
        """Return the file, or 304 if it is unchanged. Browsers must always revalidate, so they never mix two versions of the page."""
        headers = {"etag": self.etag, "cache-control": "no-cache"}
        if self.etag in if_none_match:
            return Response(status_code=304, headers=headers)
        return Response(self.data, 200, headers, self.media_type)


def load_files(directory: Path = STATIC) -> dict[str, StaticFile]:
    """Return the files to serve from `directory`, by relative path."""
    paths = (path for path in sorted(directory.rglob("*")) if path.suffix in MEDIA_TYPES and path.is_file())
    return {path.relative_to(directory).as_posix(): make_static_file(path.suffix, path.read_bytes()) for path in paths}


def make_static_file(suffix: str, data: bytes) -> StaticFile:
    """Build a `StaticFile` from a file name suffix and the content."""
    return StaticFile(data, MEDIA_TYPES[suffix], f'"{hashlib.sha256(data).hexdigest()[:32]}"')

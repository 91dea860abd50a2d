"""Command that creates the missing golden files of this version. Existing files are never modified.

    python -m scripts.golden database|frames|cells|sums [DIRECTORY]

DIRECTORY defaults to tests/data/golden. The commands create:

- `database`: `database-REVISION`, a node's database in the current schema.
- `frames`: the frames, edits, health heads and snapshots of this protocol version.
- `cells`: health cells and the documents that users see for them.
- `sums`: only the checksums of new files.

The files of any other format are written once, and keep no generator. Their test compares them with the values that they must contain.
"""

import asyncio
import hashlib
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from gossip.wire import codec
from scripts.golden.cells import cell_files
from scripts.golden.databases import make_database
from scripts.golden.frames import frame_files
from scripts.golden.signed import edit_files, head_files, snapshot_files
from store.database.schema import REVISION
from store.replica.snapshot import SNAPSHOT_VERSION

DIRECTORY = Path(__file__).parents[2] / "tests" / "data" / "golden"
SUMS = "SHA256SUMS"
CELLS = "cells-1.0"
EDITS_DIRECTORY = f"edits-{codec.MAJOR}.{codec.MINOR}"
FRAMES = f"frames-{codec.MAJOR}.{codec.MINOR}"
HEADS = f"heads-{codec.MAJOR}.{codec.MINOR}"
SNAPSHOTS = f"snapshots-{SNAPSHOT_VERSION}"

DIRECTORIES: dict[str, Callable[[], Iterator[tuple[str, bytes]]]] = {
    FRAMES: frame_files,
    EDITS_DIRECTORY: edit_files,
    HEADS: head_files,
    SNAPSHOTS: snapshot_files,
}
"""The generator of each directory's files."""


def create_database(directory: Path) -> None:
    """Create the golden database of the current schema, unless it exists."""
    target = directory / f"database-{REVISION}"
    if target.exists():
        print(f"{target}: there already, left as it is")
        return
    target.mkdir(parents=True)
    asyncio.run(make_database(target))
    print(f"{target}: made")


def create_files(directory: Path, directories: Mapping[str, Callable[[], Iterator[tuple[str, bytes]]]]) -> None:
    """Create the files that are missing from the golden directories."""
    for name, contents in directories.items():
        target = directory / name
        target.mkdir(parents=True, exist_ok=True)
        new = [(target / file, content) for file, content in contents() if not (target / file).exists()]
        for path, content in new:
            path.write_bytes(content)
        print(f"{target}: {f'{len(new)} files made' if new else 'there already, left as it is'}")


def record_checksums(directory: Path) -> None:
    """Record the checksum of each new file in sha256sum(1) format, so that later modifications are detected."""
    sums = directory / SUMS
    lines = sums.read_text().splitlines() if sums.exists() else []
    recorded = {line.partition("  ")[2] for line in lines}
    for path in sorted(directory.glob("*/*")):
        if (name := str(path.relative_to(directory))) not in recorded:
            lines.append(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {name}")
    sums.write_text("".join(f"{line}\n" for line in lines))


def main(arguments: Sequence[str]) -> None:
    """Create the golden files of one kind."""
    directory = Path(arguments[1]) if len(arguments) == 2 else DIRECTORY
    match arguments:
        case ["database"] | ["database", _]:
            create_database(directory)
        case ["frames"] | ["frames", _]:
            create_files(directory, DIRECTORIES)
        case ["cells"] | ["cells", _]:
            create_files(directory, {CELLS: cell_files})
        case ["sums"] | ["sums", _]:
            pass
        case _:
            sys.exit("usage: python -m scripts.golden database|frames|cells|sums [DIRECTORY]")
    record_checksums(directory)


if __name__ == "__main__":
    main(sys.argv[1:])

"""The loader of `tests/data/sysfs`: what a real kernel, udev and multipathd showed in each phase of a failure and a return."""

import ast
from pathlib import Path

DIRECTORY = Path(__file__).parents[2] / "data" / "sysfs"


def phases(transport: str) -> list[str]:
    """Return the names of the captured phases of `fc`, `iscsi` or `nvme`, in alphabetical order."""
    return sorted(file.stem for file in (DIRECTORY / transport).glob("*.txt"))


def write_capture(root: Path, transport: str, phase: str) -> Path:
    """Write a phase into `root`, which must not contain another one, and return `root`.

    It gets `sys`, `proc` and `run/udev/data`, and the replies of multipathd in `multipathd`. An attribute that the kernel refused to
    read becomes a directory, so that reading it raises OSError for root too.
    """
    directory = file = root
    for line in (DIRECTORY / transport / f"{phase}.txt").read_text().splitlines():
        if line.startswith("["):
            directory = root / line[1:-1]
            directory.mkdir(parents=True, exist_ok=True)
        elif line.startswith("  |"):
            with file.open("a") as text:
                text.write(f"{line[3:]}\n")
        elif not line.startswith("#"):
            name, _, entry = line.partition(" ")
            file = directory / name
            _create(file, entry)
    return root


def _create(file: Path, entry: str) -> None:
    kind, _, value = entry.partition(" ")
    if kind == "->":
        file.symlink_to(value)
    elif kind == "!":
        file.mkdir()
    else:
        file.write_bytes(ast.literal_eval(f"b{value}") if kind == "=" else b"")

"""Helpers that corrupt, back up and restore a node's files."""

import shutil
from pathlib import Path

from scripts.cluster.nodes import Node


def flip_bit(path: Path, offset: int | None = None, bit: int = 0) -> None:
    """Flip one bit of the byte at `offset`, by default in the middle of the file."""
    data = bytearray(path.read_bytes())
    data[len(data) // 2 if offset is None else offset] ^= 1 << bit
    path.write_bytes(data)


def truncate_half(path: Path) -> None:
    """Truncate the file to half its size."""
    path.write_bytes(path.read_bytes()[: path.stat().st_size // 2])


def copy_state_dir(node: Node, name: str) -> Path:
    """Copy the state directory file by file. Files that disappear during the copy are skipped."""
    copy = node.directory / name
    try:
        shutil.copytree(node.directory / "state", copy)
    except shutil.Error as errors:
        if any("No such file" not in reason for _, _, reason in errors.args[0]):
            raise
    return copy


def restore_state_dir(node: Node, copy: Path) -> None:
    """Stop the agent, and replace its state directory with the copy."""
    node.stop(seconds=60)
    shutil.rmtree(node.directory / "state")
    shutil.copytree(copy, node.directory / "state")


def read_tree(directory: Path) -> dict[Path, bytes]:
    """Return the content of every file below a directory."""
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}

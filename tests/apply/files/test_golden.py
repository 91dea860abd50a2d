"""Compatibility with the files that earlier versions left on a host."""

from pathlib import Path

from agent.base.statedir.watermark import decode_watermark
from apply.files.header import is_intact
from apply.files.ownership_file import decode_ownership
from scripts.golden.host.ownership_file import GUARD_WITH_MODE, HOST, WRITTEN, WRITTEN_FOR_CLUSTER

DIRECTORY = Path(__file__).parents[2] / "data" / "golden" / "notes-1"


def test_the_released_ownership_file_is_read_unchanged() -> None:
    data = (DIRECTORY / "written.json").read_bytes()
    assert decode_ownership(data, HOST) == WRITTEN
    assert decode_ownership(data, HOST[::-1]) is None, "another host's"


def test_the_cluster_and_the_mode_are_read_unchanged() -> None:
    directory = DIRECTORY.with_name("origins-1")
    assert decode_ownership((directory / "written.json").read_bytes(), HOST) == WRITTEN_FOR_CLUSTER
    assert decode_watermark((directory / "guard").read_bytes()) == GUARD_WITH_MODE


def test_a_drop_in_is_recognized_by_its_checksum() -> None:
    content = (DIRECTORY / "90-pathmesh.conf").read_bytes()
    assert is_intact(content) and not is_intact(content.replace(b"vmpool-a", b"vmpool-b"))

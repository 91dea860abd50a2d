"""The header of a managed file, which identifies its writer and reveals later modifications."""

import hashlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.files.header import has_marker, is_intact, strip_header, with_body, with_header

FILE = with_header('defaults {\n}\n\nmultipaths {\n\talias "ä"\n}\n', "d1")
WITHOUT_CHECKSUM = b"# Written by pathmesh.\n# schema 1\n# digest d1\n\ndefaults {\n}\n"
"""A file without a checksum, as older versions wrote it."""


def test_the_checksum_is_that_of_all_other_lines() -> None:
    lines = FILE.splitlines(keepends=True)
    (line,) = [line for line in lines if line.startswith(b"# sha256 ")]
    lines.remove(line)
    assert line.split()[2].decode() == hashlib.sha256(b"".join(lines)).hexdigest()
    assert is_intact(FILE) and has_marker(FILE) and strip_header(FILE).startswith(b"defaults")


@given(st.integers(0, len(FILE) - 1), st.binary(max_size=3))
def test_any_modification_is_detected(place: int, new: bytes) -> None:
    for edited in (FILE[:place] + new + FILE[place + 1 :], FILE[:place] + new + FILE[place:]):
        assert is_intact(edited) == (edited == FILE)


@pytest.mark.parametrize(
    "content", [b"", b"\n\n", WITHOUT_CHECKSUM, FILE[:200], FILE + b"# note\n", FILE.replace(b"\n", b"\r\n"), FILE + FILE]
)
def test_a_damaged_file_or_one_without_a_checksum_is_not_intact(content: bytes) -> None:
    assert not is_intact(content)


@given(st.text(st.characters(exclude_categories=["Cs"]), max_size=30), st.sampled_from(["", "d2"]))
def test_another_body_gets_its_own_checksum(text: str, digest: str) -> None:
    changed = with_body(with_header("x", digest), text)
    assert is_intact(changed) and changed == with_header(text, digest)
    assert with_body(WITHOUT_CHECKSUM, text) == WITHOUT_CHECKSUM.partition(b"\n\n")[0] + b"\n\n" + text.encode()

"""Diffs of files with thousands of LUNs: correctness for removed, added and moved blocks, and speed."""

import time
from pathlib import PurePath

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.config.model import build_model
from apply.files.line_diff import DiffChunk, unified_chunk_diff
from apply.files.render import render_diff, render_drop_ins

pieces = st.lists(st.tuples(st.integers(0, 9), st.lists(st.sampled_from(["a", "b", "c"]), max_size=4)), unique_by=lambda piece: piece[0])


@given(pieces, pieces)
def test_the_diff_contains_exactly_the_removed_and_added_lines(old: list[tuple[int, list[str]]], new: list[tuple[int, list[str]]]) -> None:
    before, after = ([line for _, lines in each for line in lines] for each in (old, new))
    found = list(unified_chunk_diff([DiffChunk(*each) for each in old], [DiffChunk(*each) for each in new], "old", "new"))
    gone = [line[1:] for line in found[2:] if line.startswith("-")]
    come = [line[1:] for line in found[2:] if line.startswith("+")]
    assert sorted([*before, *come]) == sorted([*after, *gone])
    assert bool(found) or before == after


@pytest.mark.slow
def test_an_option_of_every_lun_changes() -> None:
    luns = {f"wwid/3600{number:028x}": {"alias": f"l{number}x", "no-path-retry": "12", "prio": "alua"} for number in range(4096)}
    old, new = (
        render_drop_ins(
            build_model({key: {**options, "no-path-retry": retry} for key, options in luns.items()}, {}),
            digest="0" * 64,
            tools_version=None,
        )
        for retry in ("12", "13")
    )
    begun = time.process_time()
    diff = render_diff(PurePath("/etc"), {name: file.content for name, file in old.files.items()}, new)
    assert diff.count('\n+\t\tno_path_retry "13"') == diff.count('\n-\t\tno_path_retry "12"') == 4096
    assert time.process_time() - begun < 5, "lines of different LUNs were compared with each other"

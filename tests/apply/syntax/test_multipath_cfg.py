"""Parsing of Proxmox VE's multipath.cfg."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.syntax.multipath_cfg import PROXMOX_ALIAS, ProxmoxLun, read_multipath_cfg
from store.limits import limit


def test_all_four_options_are_read() -> None:
    file = read_multipath_cfg("# LUNs\nwwid: 36a\n\talias db\n\tno-path-retry 12\n\tnodes a,b\n\tpaths-expected 4\n\nwwid: 36b")
    assert file.luns == (ProxmoxLun("36a", 2, "db", frozenset("ab"), "12", 4), ProxmoxLun("36b", 8))
    assert file.skipped == ()


@pytest.mark.parametrize("line", ["\tpaths-expected 0", "\tpaths-expected four", "\talias a/b", "\tcolour red", "\tnodes", "wwid: 36b"])
def test_a_bad_line_is_reported_and_the_rest_of_the_section_applies(line: str) -> None:
    file = read_multipath_cfg(f"wwid: 36a\n{line}\n\tno-path-retry fail\n")
    assert file.luns == (ProxmoxLun("36a", 1, no_path_retry="fail"),)
    assert [skipped.line for skipped in file.skipped] == [2]


@pytest.mark.parametrize("header", ["wwid: -f", "wwid: 8:16", "wwid: a/b", "lvm: 36b"])
def test_a_section_without_a_valid_wwid_is_skipped(header: str) -> None:
    file = read_multipath_cfg(f"{header}\n\talias x\n\nwwid: 36a\n")
    assert (file.luns, [skipped.line for skipped in file.skipped]) == ((ProxmoxLun("36a", 4),), [1])


def test_the_last_section_and_the_first_property_apply() -> None:
    assert read_multipath_cfg("wwid: 36a\n\talias x\n\nwwid: 36a\n\talias y\n\talias z\n").luns == (ProxmoxLun("36a", 4, "y"),)


def test_the_number_of_luns_is_bounded() -> None:
    file = read_multipath_cfg("".join(f"wwid: 36{number}\n\n" for number in range(limit("luns_per_node") + 1)))
    assert (len(file.luns), len(file.skipped)) == (limit("luns_per_node"), 1)


@given(st.lists(st.tuples(st.sampled_from(["wwid: ", "\talias ", "\tpaths-expected ", "\tnodes ", ""]), st.text(max_size=6))))
def test_any_text_yields_only_valid_luns(lines: list[tuple[str, str]]) -> None:
    for lun in read_multipath_cfg("wwid: 36a\n" + "\n".join(map("".join, lines))).luns:
        assert lun.paths_expected >= 0 and (not lun.alias or PROXMOX_ALIAS.fullmatch(lun.alias))


def test_the_size_limit_does_not_truncate_a_wwid() -> None:
    file = read_multipath_cfg("wwid: 36a\n\n".ljust(limit("storage_cfg_bytes") - len("\nwwid: 36b"), "#") + "\nwwid: 36bcd\n")
    assert (file.luns, [skipped.line for skipped in file.skipped]) == ((ProxmoxLun("36a", 1),), [4])

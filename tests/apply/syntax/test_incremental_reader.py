"""The incremental reader, which must give the same result block by block as a parse of the whole text."""

from hypothesis import given
from hypothesis import strategies as st

from apply.files.main_file import MainFile
from apply.syntax.incremental_reader import _parse_block, _parse_surroundings, read_incrementally
from apply.syntax.reader import Statement, read_conf

TEXT = MainFile({"prio": "alua"}, {wwid: {"wwid": wwid, "alias": f"a{wwid}"} for wwid in ("361", "362", "363")}).text()
LINES = TEXT.split("\n")
OTHERS = [*dict.fromkeys(LINES), "\t}\n}", "multipath", 'alias "a', "# a", "multipaths {\nmultipath {\nwwid 361\nprio b\n}\n}"]


def as_tree(statement: Statement) -> object:
    return statement.keyword, statement.value, statement.column, [*map(as_tree, statement.children)]


def compare(changes: list[tuple[int, int, str]]) -> None:
    lines = [*LINES]
    for at, gone, line in changes:
        lines[at : at + gone] = [line]
    text = "\n".join(lines)
    assert (as_tree(read_incrementally(text)), read_incrementally(text).luns()) == (as_tree(read_conf(text)), read_conf(text).luns())


CHANGES = [(at, gone, line) for at in range(len(LINES)) for gone in (0, 1) for line in OTHERS]


def test_each_line_in_each_place() -> None:
    for change in CHANGES:
        compare([change])


@given(st.lists(st.sampled_from(CHANGES), max_size=4))
def test_several_changes(changes: list[tuple[int, int, str]]) -> None:
    compare(changes)


def test_a_block_is_parsed_once_and_the_cache_is_bounded() -> None:
    one, other = (read_incrementally(TEXT.replace("a362", name)).luns() for name in "bc")
    assert one["361"] is other["361"] and other["362"]["alias"] == "c"
    assert all(cache.cache_info().maxsize for cache in (read_incrementally, _parse_surroundings, _parse_block))


@given(st.lists(st.sampled_from(CHANGES), max_size=4))
def test_earlier_reads_do_not_affect_the_result(changes: list[tuple[int, int, str]]) -> None:
    for change in changes:
        read_incrementally.cache_clear()
        compare([])
        compare([change])

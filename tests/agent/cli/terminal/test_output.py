"""Output formatting: tables, TSV, colours, sizes and ages."""

import csv

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from agent.cli.terminal.output import (
    ColouredCell,
    TableCell,
    clip_line,
    format_age,
    format_counts,
    format_records,
    format_size,
    format_table,
    format_value,
    paint,
    printable,
    printable_line,
    severity_rank,
    short_digest,
)
from store.text_decoding import is_visible_char

cells = st.text(max_size=12) | st.builds(ColouredCell, st.text(max_size=12), st.sampled_from(["healthy", "failed", "", "?"]))


@given(st.lists(st.lists(cells, min_size=3, max_size=3), max_size=5))
@example([["", "\xa0", "0"]])
def test_tables_align_and_never_carry_control_characters(rows: list[list[str | ColouredCell]]) -> None:
    plain = format_table(("A", "BB", "C"), rows, color=False)
    assert len(plain) == len(rows) + 1
    assert all(all(map(is_visible_char, line)) and line == line.rstrip() for line in plain)
    painted = format_table(("A", "BB", "C"), rows, color=True)
    bare = [line.replace("\x1b[32m", "").replace("\x1b[31m", "").replace("\x1b[1m", "").replace("\x1b[0m", "") for line in painted]
    assert [line.rstrip() for line in bare] == plain


def test_columns_are_two_spaces_apart() -> None:
    assert format_table(("N", "STATE"), [("long-name", "x"), ("n", "y")], color=False) == [
        "N          STATE",
        "long-name  x",
        "n          y",
    ]


def test_colours_follow_the_state() -> None:
    assert format_table(("S",), [(ColouredCell("failed", "failed"),)], color=True)[1] == "\x1b[31mfailed\x1b[0m"


def test_tsv_has_a_header_and_one_line_a_row() -> None:
    lines = list(format_records(("WWID", "USES LEFT"), [("a\tb\nc", "")]))
    assert lines == ["wwid\tuses_left", "a\\tb\\nc\t"]


@pytest.mark.parametrize(
    ("size", "text"),
    [(2199023255552, "2 TiB"), (67108864, "64 MiB"), (512, "512 B"), (1610612736, "1.5 GiB"), (0, "-"), (None, "-"), (1023, "1023 B")],
)
def test_sizes(size: int | None, text: str) -> None:
    assert format_size(size) == text


@given(st.integers(1, 2**60))
def test_a_size_is_short(size: int) -> None:
    assert len(format_size(size)) <= 10


@pytest.mark.parametrize(
    ("age", "text"), [(0.44, "0.4 s"), (59, "59 s"), (150, "2 min 30 s"), (7300, "2 h 1 min"), (200000, "2 d 7 h"), (None, "-")]
)
def test_ages(age: float | None, text: str) -> None:
    assert format_age(age) == text


@given(st.text())
@example("a no-break\xa0space is seen as it is")
def test_nothing_printable_moves_the_cursor(text: str) -> None:
    assert all(map(is_visible_char, printable(text)))
    assert all(map(is_visible_char, printable_line(text))) and len(printable_line(text).splitlines()) <= 1


def test_an_unknown_state_sorts_first() -> None:
    assert severity_rank("melted", ("failed", "healthy")) < severity_rank("failed", ("failed", "healthy"))


def test_a_missing_value_is_a_dash_for_people_and_empty_in_tsv() -> None:
    row: list[TableCell] = [
        format_value(None),
        ColouredCell(format_value(""), "x"),
        format_size(None),
        format_age(None),
        short_digest(None),
        format_counts({}, ()),
        format_value([]),
        "-",
    ]
    header = [str(number) for number in range(len(row))]
    assert list(format_records(header, [row]))[1] == "\t" * 7 + "-"
    assert format_table(header, [row], color=False)[1].split() == ["-"] * 8


def test_json_values_as_cells() -> None:
    assert [format_value(v) for v in (None, "", True, [], ["a", 1], 3)] == ["-", "-", "yes", "-", "a,1", "3"]


def test_a_line_is_truncated_by_its_visible_width() -> None:
    line = paint("failed", "failed") + " 0/2"
    assert (clip_line(line, 10), clip_line(line, 4), clip_line("failed", 4)) == (line, paint("fai", "failed") + ">", "fai>")


def test_counts_explain_the_partial_state() -> None:
    assert format_counts({"healthy": 2, "partial": 1}, ("partial", "healthy")) == "1 down on some nodes, 2 healthy"


def test_table_rows_may_be_an_iterator() -> None:
    assert format_table(("A",), iter([["x"]]), color=False) == ["A", "x"]


@pytest.mark.parametrize(
    ("text", "cell"),
    [
        ("=1+1", "'=1+1"),
        (" @SUM(A1)", "' @SUM(A1)"),
        ("+A1", "'+A1"),
        ("-1+A1", "'-1+A1"),
        ("a;=1", "a;'=1"),
        ('a",=1', 'a",=1'),
        ("-1.5", "-1.5"),
    ],
)
def test_text_is_never_a_formula_in_csv_and_stays_raw_in_tsv(text: str, cell: str) -> None:
    assert list(csv.reader(format_records(["A", "B"], [["x", text]], csv=True))) == [["a", "b"], ["x", cell]]
    assert list(format_records(["A"], [[text]])) == ["a", text]

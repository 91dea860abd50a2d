"""Text decoding: the result does not depend on the encoding, and binary data is refused with its positions."""

from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE

import pytest
from hypothesis import given
from hypothesis import strategies as st

from store.text_decoding import (
    InvalidText,
    clean_argument,
    decode_comment,
    decode_partially,
    escape_undecoded_bytes,
    finish_decoding,
    has_undecoded_bytes,
    hash_comment_start,
    is_visible_char,
    read_text,
    strip_punctuation,
)

TEXT = "# Köln\nwwid: a\n\n\talias b\n"
WAYS = {
    "UTF-8": str.encode,
    "UTF-8 with a mark": lambda text: BOM_UTF8 + text.encode(),
    "UTF-16 LE": lambda text: BOM_UTF16_LE + text.encode("utf-16-le"),
    "UTF-16 BE": lambda text: BOM_UTF16_BE + text.encode("utf-16-be"),
}
WITHOUT_MARK = {"UTF-16 LE without a mark": "utf-16-le", "UTF-16 BE without a mark": "utf-16-be"}
LINE_ENDS = ["\n", "\r\n", "\r", "\r\r\n"]


@pytest.mark.parametrize("end", LINE_ENDS)
def test_encoding_and_line_ends_do_not_change_the_result(end):
    saved = TEXT.replace("\n", end)
    for way in WAYS.values():
        assert read_text(way(saved)) == TEXT
    for encoding in WITHOUT_MARK.values():
        assert read_text(saved.encode(encoding)) == TEXT
    assert read_text(saved.encode("cp1252")) == TEXT, "the remark alone has another byte"


lines = st.lists(st.text(st.characters(exclude_categories=("Cc", "Cs"), exclude_characters="\ufeff"), max_size=20), min_size=2, max_size=6)


@given(lines, st.sampled_from(list(WAYS)), st.sampled_from(LINE_ENDS))
def test_any_text_in_any_encoding_gives_one_result(written, way, end):
    assert read_text(WAYS[way](end.join(written))) == "\n".join(written)


# In Windows-1252, "ß" followed by "–" or "€" is also valid UTF-8, which takes precedence. The letter therefore comes with an "e".
windows_words = st.lists(st.sampled_from(["a", "ö", "ü", "–", "€", "ße", "'"]), max_size=9).map("".join)


@given(st.lists(st.tuples(st.booleans(), windows_words), max_size=8))
def test_windows_1252_is_read_line_by_line(written):
    data = b"\n".join(b"# " + words.encode("cp1252" if windows else "utf-8") for windows, words in written)
    assert read_text(data) == "\n".join(f"# {words}" for _, words in written)


def test_a_line_that_is_valid_in_both_encodings_is_read_as_utf8():
    assert read_text("# ß–".encode("cp1252")) == "# \u07d6"


@given(st.binary(max_size=60))
def test_any_bytes_are_a_text_or_refused_with_their_lines(data):
    try:
        text = read_text(data)
    except InvalidText as refused:
        assert refused.issues and all(issue.line >= 1 and issue.column >= 1 for issue in refused.issues)
        assert refused.message.startswith("line ") and refused.message.isprintable()
    else:
        text.encode()
        assert finish_decoding(text) == text


@pytest.mark.parametrize(
    ("data", "reported"),
    [
        (b"a\n\tb \xf6\n# \xf6\nc\xff", "line 2, column 4: byte 0xf6 is not UTF-8; line 4, column 2: byte 0xff is not UTF-8"),
        (b"a\r\nb\0c\r\n", "line 2, column 2: a NUL byte"),
        (b"a\n\x1b[0m\n", "line 2, column 1: the control character 0x1b"),
        (b"a\n# b\rc\n", "line 2, column 4: a CR within the line"),
        (
            BOM_UTF16_LE + "ab\ncd".encode("utf-16-le") + b"\n",
            "line 2, column 3: the UTF-16 text is damaged or truncated here",
        ),
    ],
)
def test_binary_data_is_refused_with_its_positions(data, reported):
    with pytest.raises(InvalidText) as refused:
        read_text(data)
    assert "; ".join(map(str, refused.value.issues)) == reported
    assert refused.value.message.startswith(reported.partition(";")[0])


def test_only_the_first_errors_of_a_binary_file_are_reported():
    with pytest.raises(InvalidText, match="and 99 more"):
        read_text(b"\xff\n" * 1_000)


@pytest.mark.parametrize("data", [b"\0\1", b"ab\0\0", b"a\0b", "ÿþa\0b\0c\0".encode(), b"\0" * 9])
def test_zeros_alone_make_no_utf16(data):
    with pytest.raises(InvalidText, match="NUL"):
        read_text(data)


def test_undefined_windows_1252_bytes_are_allowed_in_a_comment():
    assert read_text(b"# \x81\x80\n") == "# \x81€\n"


def test_a_comment_may_contain_unreadable_characters():
    assert read_text(b" # \x07\nx\x0c\n") == " # \x07\nx\x0c\n"
    assert hash_comment_start("a # b") == len("a # b")


@pytest.mark.parametrize(
    ("given_", "read"),
    [
        ("a", "a"),
        ("\ufeff3600a\r", "3600a"),
        ("\udcff\udcfe3600a", "3600a"),
        ("one\r\ntwo", "one\ntwo"),
        ("K\udcc3\udcb6ln", "Köln"),
        ("K\udcf6ln", "K\udcf6ln"),
    ],
)
def test_an_argument_is_stripped_of_file_artifacts(given_, read):
    assert clean_argument(given_) == read


def test_a_comment_that_is_not_utf8_is_windows_1252():
    assert decode_comment("K\udcf6ln \udc96 Süd\nK\u00f6ln") == "Köln – SÃ¼d\nKöln"
    assert has_undecoded_bytes("K\udcf6ln") and not has_undecoded_bytes("Köln")
    assert escape_undecoded_bytes("K\udcf6ln") == "K\\xf6ln"


def test_an_unknown_kind_is_decided_later():
    text = decode_partially(b"\xef\xbb\xbfx \xf6\r\n")
    assert finish_decoding(text, lambda line: 2) == "x ö\n"
    with pytest.raises(InvalidText):
        finish_decoding(text, len)


def test_visible_characters():
    assert [is_visible_char(char) for char in "ö\u3000\u200b\u202e\n"] == [True, True, False, False, False]


@pytest.mark.parametrize("written", ["9f3a21c0:17", " 9f3a21c0:17\n", "`9f3a21c0:17`,", '"9f3a21c0:17".', "(9f3a21c0:17)"])
def test_surrounding_punctuation_is_stripped(written: str) -> None:
    assert strip_punctuation(written) == "9f3a21c0:17"

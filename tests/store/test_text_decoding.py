"""Text decoding: the result does not depend on the encoding, and binary data is refused with its positions."""

import random
import string
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from store.text_decoding import InvalidText, escape_undecoded_bytes, is_visible_char, read_settings_text, read_text, strip_punctuation

TEXT = "# Köln\nwwid: a\n\n\talias b\n"
WAYS = {
    "UTF-8": str.encode,
    "UTF-8 with a mark": lambda text: BOM_UTF8 + text.encode(),
    "UTF-16 LE": lambda text: BOM_UTF16_LE + text.encode("utf-16-le"),
    "UTF-16 BE": lambda text: BOM_UTF16_BE + text.encode("utf-16-be"),
}
LINE_ENDS = ["\n", "\r\n", "\r", "\r\r\n"]


@pytest.mark.parametrize("end", LINE_ENDS)
def test_encoding_and_line_ends_do_not_change_the_result(end):
    saved = TEXT.replace("\n", end)
    for way in WAYS.values():
        assert read_text(way(saved)) == TEXT
    assert read_text(saved.encode("cp1252")) == TEXT


lines = st.lists(st.text(st.characters(exclude_categories=("Cc", "Cs"), exclude_characters="\ufeff"), max_size=20), min_size=2, max_size=6)


@given(lines, st.sampled_from(list(WAYS)), st.sampled_from(LINE_ENDS))
@example(["# coding: cp1252", "password = 'ö'"], "UTF-8", "\n")
def test_any_text_in_any_encoding_gives_one_result(written, way, end):
    assert read_text(WAYS[way](end.join(written))) == "\n".join(written)


@pytest.mark.parametrize("letters", ["", "äöüßé§€" * 2], ids=["ASCII", "umlauts"])
def test_a_password_is_never_misread(letters):
    chance = random.Random(1)
    for _ in range(300):
        password = "".join(chance.choices(string.ascii_letters + string.digits + string.punctuation + letters, k=chance.randint(1, 24)))
        for text in (password, f"{password}\n", f"[[login]]\npassword = '{password}'\n"):
            for way in WAYS.values():
                assert read_text(way(text)) == text
            if "ß§" not in text and "ß€" not in text:  # these pairs are also valid UTF-8
                assert read_text(text.encode("cp1252")) == text


@given(st.lists(st.sampled_from(["Köln", "ÄÖÜ", "–", "€", "Größe", "„café“", "°", "#" * 60, "\n", "36001405"]), max_size=9).map(" ".join))
def test_windows_1252_is_read(text):
    assert read_text(text.encode("cp1252")) == text


@given(
    st.binary(max_size=20).map(lambda data: data.translate(None, b"\0\r\n")), st.sampled_from([b"", BOM_UTF8]), st.sampled_from(LINE_ENDS)
)
@example(b"K\xf6ln \x81", BOM_UTF8, "\r")
def test_the_bytes_of_a_comment_do_not_change_a_setting(comment, mark, end):
    data = mark + end.encode().join([b"#" + comment, "a = 'Büro # ö'".encode(), b"\t# " + comment, b"b = 1"])
    assert read_settings_text(data).split("\n")[1::2] == ["a = 'Büro # ö'", "b = 1"]


@given(lines, st.sampled_from(["UTF-16 LE", "UTF-16 BE"]))
@example(["# Köln", "a = '\u230a\u00f6'"], "UTF-16 LE")
@example(["\u230a\u4ef6", "a"], "UTF-16 LE")
def test_settings_in_utf16_are_read_whole(written, way):
    text = "\n".join(written)
    assert read_settings_text(WAYS[way](text)) == text


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("text", [TEXT, "secret", "# only a comment"])
def test_utf16_without_its_mark_is_refused_with_the_cause(text, encoding):
    for read in (read_text, read_settings_text):
        with pytest.raises(InvalidText, match="UTF-16 without a byte order mark"):
            read(text.encode(encoding))


@given(st.binary(max_size=60))
def test_any_bytes_are_a_text_or_refused_with_their_lines(data):
    try:
        text = read_text(data)
    except InvalidText as refused:
        assert refused.message.startswith("line ") and refused.message.isprintable()
    else:
        assert read_text(text.encode()) == text


@pytest.mark.parametrize(
    ("data", "reported"),
    [
        (b"a\x81", "line 1: the file is neither UTF-8"),
        (b"a\r\nb\0c\r\n", "line 2: a NUL byte"),
        (b"a\n\x1b[0m\n", "line 2, column 1: the control character 0x1b"),
        (b"a\n# b\rc\n", "line 2, column 4: a CR within the line"),
        (BOM_UTF16_LE + "ab\ncd".encode("utf-16-le") + b"\n", "line 1: a NUL byte"),
    ],
)
def test_binary_data_is_refused_with_its_position(data, reported):
    with pytest.raises(InvalidText, match=f"^{reported}"):
        read_text(data)


def test_only_the_first_errors_of_a_binary_file_are_reported():
    with pytest.raises(InvalidText, match="and 99 more"):
        read_text(b"\x01\n" * 1_000)


def test_a_comment_may_contain_unreadable_characters():
    assert read_text(b" # \x07\nx\x0c\n") == " # \x07\nx\x0c\n"


def test_bytes_that_are_not_utf8_are_escaped():
    assert escape_undecoded_bytes("K\udcf6ln") == "K\\xf6ln"


def test_visible_characters():
    assert [is_visible_char(char) for char in "ö\u3000\u200b\u202e\n"] == [True, True, False, False, False]


@pytest.mark.parametrize("written", ["9f3a21c0:17", " 9f3a21c0:17\n", "`9f3a21c0:17`,", '"9f3a21c0:17".', "(9f3a21c0:17)"])
def test_surrounding_punctuation_is_stripped(written: str) -> None:
    assert strip_punctuation(written) == "9f3a21c0:17"

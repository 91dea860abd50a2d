"""The fast path for program-generated text, which must give the same result as the tokenizer."""

import itertools

from hypothesis import given
from hypothesis import strategies as st

from apply.files.main_file import MainFile, read_main_file
from apply.syntax.reader import _parse_tokens, parse_conf, parse_generated

KEYWORDS = ["alias", "multipath", "protocol", "device", "defaults", "}", "#", "!", "é", ""]
RESTS = ["", " {", " { x", " a", "  a", " a b", " a#b", ' ""', ' "a #{"', ' "a""b"', ' "a', ' "é"', " a\r", ' "\0"', " " + "a" * 1030]
LINES = ["".join(parts) for parts in itertools.product(["", "\t"], KEYWORDS, RESTS)]


def test_each_line_in_each_place() -> None:
    for line, section, end in itertools.product(LINES, ["overrides", "blacklist", "other"], ["", "}", "}\n}\n"]):
        text = f"{section} {{\n{line}\n{end}"
        assert parse_conf(text) == _parse_tokens(text), text


@given(st.dictionaries(st.sampled_from(["361", "eui.2", "363"]), st.dictionaries(st.sampled_from(["alias", "prio"]), st.text("a #"))))
def test_the_managed_file_uses_the_fast_path(luns: dict[str, dict[str, str]]) -> None:
    main = MainFile({"prio": "alua"}, {wwid: {**options, "wwid": wwid} for wwid, options in luns.items()})
    assert (parse_generated(main.text()), ()) == _parse_tokens(main.text())
    assert read_main_file(main.text()) == main

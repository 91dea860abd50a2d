"""Separating expected from unexpected warnings of the real parser."""

import pytest

from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN
from scripts.hostlab.checks.dropin import ParserResult
from scripts.hostlab.checks.rendered_files import unexpected_warnings

RELEASE = (0, 9, 4)
MAIN_TEXT = b"""# Written by pathmesh.
# digest d

defaults {
	auto_resize "never"
	flush_on_last_del "always"
	path_checker "tur"
}
multipaths {
	multipath {
		marginal_path_err_sample_time "120"
		purge_disconnected "yes"
	}
}
"""
OVERRIDES_TEXT = b"""# Written by pathmesh.
# digest d

overrides {
	no_path_retry 5
	bogus 1
	auto_resize never
	purge_disconnected yes
}
"""
FILES = {MAIN_DROP_IN: MAIN_TEXT, OVERRIDES_DROP_IN: OVERRIDES_TEXT}


def objected(line: str, release: tuple[int, int, int] = RELEASE) -> bool:
    return bool(unexpected_warnings(FILES, ParserResult((line,), ""), release))


@pytest.mark.parametrize(
    ("name", "line", "newer"),
    [
        *((MAIN_DROP_IN, line, newer) for line, newer in ((1, False), (5, True), (6, True), (7, False), (11, False), (12, True))),
        *((OVERRIDES_DROP_IN, line, newer) for line, newer in ((5, False), (8, True))),
    ],
)
def test_a_keyword_of_a_newer_release_is_expected(name: str, line: int, newer: bool) -> None:
    output = f"conf.d/{name} line {line}, invalid keyword in the defaults section: x"
    assert objected(output) is not newer
    assert objected(output, (99, 0, 0)), "a release that knows it has no reason to object"


def test_a_warning_that_pathmesh_also_gives_is_expected() -> None:
    assert not objected(f"conf.d/{OVERRIDES_DROP_IN} line 6, invalid keyword in the overrides section: bogus")
    assert not objected(f"conf.d/{OVERRIDES_DROP_IN} line 7, invalid keyword in the overrides section: auto_resize")
    assert objected(f"conf.d/{OVERRIDES_DROP_IN} line 4, missing '}}'")


def test_any_other_warning_is_unexpected() -> None:
    for line in ("conf.d/10-foreign.conf line 5, x", "multipath.conf line 5, x", "out of memory"):
        assert objected(line)
    assert unexpected_warnings(FILES, ParserResult((), ""), RELEASE) == []

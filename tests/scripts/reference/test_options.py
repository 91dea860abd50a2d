"""Completeness and table layout of the option reference."""

import re

from apply.options.lookup import describe_options
from apply.options.tables import OPTION_TABLES
from scripts.reference import options


def test_every_option_is_in_the_table_of_its_scope() -> None:
    chapters = dict(zip(OPTION_TABLES, options.reference().split("\n## ")[1:], strict=True))
    for scope, chapter in chapters.items():
        assert chapter.startswith(scope.value)
        shown = re.findall(r"^\| `([a-z-]+)` \|", chapter, flags=re.MULTILINE)
        assert sorted(shown) == sorted(row.name for row in describe_options() if row.scope == scope.value)


def test_every_row_has_the_columns_of_its_table() -> None:
    widths = {len(re.findall(r"(?<!\\)\|", line)) for line in options.reference().splitlines() if line.startswith("| `")}
    assert widths == {3, 6}

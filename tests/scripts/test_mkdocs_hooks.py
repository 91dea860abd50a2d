"""The anchors of the manual's site are the same as on GitHub."""

from types import SimpleNamespace

import pytest

from scripts.mkdocs_hooks import on_page_markdown


@pytest.mark.parametrize(
    ("headings", "expected"),
    [
        (["Step 1: Edit multipath.conf"], ["step-1-edit-multipathconf"]),
        (["GET /v1/luns/{wwid}", "The --digest option", "a & b"], ["get-v1lunswwid", "the---digest-option", "a--b"]),
        (["Größe no_path_retry"], ["größe-no_path_retry"]),
        (["Example", "Example", "Example 1", "Example"], ["example", "example-1", "example-1-1", "example-2"]),
    ],
)
def test_each_page_gets_the_anchors_of_github(headings: list[str], expected: list[str]) -> None:
    config = SimpleNamespace(mdx_configs={})
    for _ in range(2):
        assert on_page_markdown("text", config=config, page=None) == "text"
        assert [config.mdx_configs["toc"]["slugify"](heading, "-") for heading in headings] == expected

"""The scroll position of the Multipath grid while its layout changes."""

from typing import Any

import pytest
from playwright.sync_api import Page, expect

ROWS = 100
TWO_FRAMES = "() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))"


def fake_row(number: int) -> dict[str, Any]:
    """Return a matrix row that sorts after the sample's LUNs."""
    names = {"kind": "multipath.map", "id": f"36{number:030x}", "alias": f"z-{number:03}", "vendor": "PURE", "product": "FlashArray"}
    about = {"since": "2026-01-01T00:00:00Z", "size_bytes": 2**36, "configured": True, "storages": [], "expected_nodes": []}
    return {**names, **about, "state": "healthy", "cells": {"n1": ["healthy", 2, 2]}}


@pytest.fixture
def page(cluster: Any, visit: Any) -> Page:
    """A page with many rows. The first row is expanded and has loaded its paths."""
    page = visit(cluster.nodes[0]).page

    def add_rows(route: Any) -> None:
        answer = route.fetch(url=route.request.url.partition("&changed_since")[0])
        body = answer.json()
        route.fulfill(response=answer, json=body | {"whole": True, "resources": body["resources"] + [fake_row(n) for n in range(ROWS)]})

    page.route("**/v1/matrix?*", add_rows)
    page.reload()
    page.wait_for_selector(f".grid[aria-rowcount='{ROWS + 3}']")
    page.locator("button.lun").first.press("Enter")
    page.wait_for_selector(".detail .path")
    return page


def resize_expanded_row(page: Page, height: int) -> None:
    """Change the height of the expanded row, as a response or a live update does."""
    page.locator(".grid-detail").evaluate("(detail, height) => { detail.style.height = `${height}px`; }", height)
    page.evaluate(TWO_FRAMES)


def scroll_to(page: Page, top: int) -> None:
    page.locator(".grid").evaluate("(grid, top) => { grid.scrollTop = top; }", top)
    page.evaluate(TWO_FRAMES)


def scroll_top(page: Page) -> int:
    return page.locator(".grid").evaluate("(grid) => grid.scrollTop")


def position(page: Page, row_index: int) -> float:
    """Return the distance of a row from the top of the grid."""
    row = page.locator(f".grid-row[aria-rowindex='{row_index}']")
    return row.evaluate("(row) => row.getBoundingClientRect().top - row.closest('.grid').getBoundingClientRect().top")


def test_visible_rows_stay_in_place_when_an_expanded_row_changes_height(page: Page) -> None:
    resize_expanded_row(page, 600)
    for top, row_index in ((99_999, ROWS + 3), (2000, 40)):  # the end of the list, and its middle
        scroll_to(page, top)
        before = position(page, row_index)
        for height in (700, 500, 600):
            resize_expanded_row(page, height)
            assert position(page, row_index) == before

    page.evaluate("() => { location.hash = '#/history'; }")
    expect(page.locator(".grid")).to_be_hidden()
    page.evaluate(TWO_FRAMES)
    page.go_back()
    expect(page.locator(".grid")).to_be_visible()
    page.evaluate(TWO_FRAMES)
    assert position(page, 40) == before, "hiding the panel must not change the scroll position"

    page.locator("button.lun").first.evaluate("(button) => button.focus({ preventScroll: true })")
    for media in ("print", "screen"):
        page.emulate_media(media=media)
        page.evaluate(TWO_FRAMES)
    assert position(page, 40) == before, "printing must not change the scroll position"


def test_the_grid_does_not_scroll_when_a_visible_expanded_row_grows(page: Page) -> None:
    resize_expanded_row(page, 200)
    page.keyboard.press("ArrowDown")
    resize_expanded_row(page, 900)
    assert scroll_top(page) == 0, "failed LUNs are at the top, which must stay visible even if the focused row does not"

    scroll_to(page, 200)
    resize_expanded_row(page, 1000)
    assert scroll_top(page) == 200, "the user is reading the expanded row"

"""The scroll position of the Multipath grid while its layout changes."""

from typing import Any

import pytest
from playwright.sync_api import Page, expect

from tests.browser.responses import brief

ROWS = 100
TWO_FRAMES = "() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))"


@pytest.fixture
def page(open_altered: Any) -> Page:
    """A page with many rows after the sample's LUNs. The first row is expanded and has loaded its paths."""
    rows = [brief(f"36{number:030x}", {"n1": ["healthy", 2, 2]}, alias=f"z-{number:03}") for number in range(ROWS)]
    page = open_altered(lambda body: body["resources"].extend(rows))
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


@pytest.mark.nightly
def test_the_grid_does_not_scroll_when_a_visible_expanded_row_grows(page: Page) -> None:
    resize_expanded_row(page, 200)
    page.keyboard.press("ArrowDown")
    resize_expanded_row(page, 900)
    assert scroll_top(page) == 0, "failed LUNs are at the top, which must stay visible even if the focused row does not"

    scroll_to(page, 200)
    resize_expanded_row(page, 1000)
    assert scroll_top(page) == 200, "the user is reading the expanded row"

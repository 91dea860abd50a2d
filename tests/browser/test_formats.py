"""What all panels share: durations, line breaks, unknown values, placeholders and the place of notices."""

from typing import Any

import pytest
from playwright.sync_api import Browser, expect

from scripts.cluster.sample import LUN_A
from store.durations import format_duration
from tests.browser.configuration_panel import option
from tests.browser.modules import empty_page
from tests.browser.navigation import start_tour

CUT_PLACEHOLDERS = """(place) => [...place.querySelectorAll("input[placeholder]")].flatMap((input) => {
  const hidden = [...place.querySelectorAll("[hidden], details:not([open])")].filter((element) => element.contains(input));
  const toggle = () => hidden.forEach((element) => element.toggleAttribute(element.localName === "details" ? "open" : "hidden"));
  toggle();
  const style = getComputedStyle(input);
  const icons = 18 * ((input.type === "search") + (input.list !== null)); // the browser keeps room for them
  const room = input.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight) - icons;
  const pen = Object.assign(document.createElement("canvas").getContext("2d"), { font: `${style.fontSize} ${style.fontFamily}` });
  const lacking = input.checkVisibility() ? Math.round(pen.measureText(input.placeholder).width - room) : 0;
  toggle();
  return lacking > 0 ? [`${input.placeholder} lacks ${lacking} px`] : [];
})"""
NAMELESS = """(place) => [...place.querySelectorAll("*")].filter((element) => {
  const hasWwid = [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.includes("%s"));
  const entry = element.closest("li, tr, .grid-row, dialog") ?? element;
  const names = [entry.textContent, ...[...entry.querySelectorAll("input")].map(({ value }) => value)];
  return hasWwid && !element.closest(".detail, .diff") && !names.some((words) => words.includes("vmpool-a"));
}).map((element) => element.parentElement.textContent)"""
COVERED = """() => [...document.querySelectorAll("header :is(a, button), .save-bar:not([hidden]) button")].filter((control) => {
  const { x, y, width, height } = control.getBoundingClientRect();
  return [y + 2, y + height - 2].some((at) => document.elementFromPoint(x + width / 2, at)?.closest("#notices"));
}).map((control) => control.textContent)"""


def test_durations_agree_with_the_command_line_and_a_line_break_is_readable(browser: Browser) -> None:
    with empty_page(browser, "de-DE") as page:
        times = [-1, 0, 0.9, 9, 59.9, 60, 119, 200, 3599, 3600, 3630, 8000, 86400, 86460, 9e5, 1e8]
        shown = page.evaluate("async (times) => times.map((await import('/static/strings.js')).formatAge)", times)
        assert shown == [format_duration(seconds) for seconds in times]
        as_text = "async (words) => (await import('/static/dom.js')).h('p', {}, words).textContent"
        assert page.evaluate(as_text, "one\ntwo\r\nthree\tfour\u202e\r") == "one ↵ two ↵ three four\\u202e\\u000d"


def test_a_dash_means_none_and_never_unknown(open_altered: Any) -> None:
    def forget(body: dict[str, Any]) -> None:
        for row in body["resources"]:
            row.update(vendor="", product="", size_bytes=None, storages=[])

    page = open_altered(forget)
    row = page.locator(f".grid-row[data-key='multipath.map {LUN_A}']")
    expect(row.locator(".array, .size, .storages")).to_have_text(["unknown", "unknown", "–"])
    row.locator("button.lun").click()
    expect(page.locator(".detail dd")).to_contain_text(["unknown", "unknown", "–"])


@pytest.mark.nightly
@pytest.mark.parametrize("locale", ["de-DE", "en-GB"])
def test_no_placeholder_is_cut_and_no_wwid_lacks_its_name(cluster: Any, visit: Any, locale: str) -> None:
    page = visit(cluster.nodes[0], locale=locale, allowed=("status of 4",)).page
    start_tour(page)
    page.evaluate("() => window.tour.collect()")
    cut: set[str] = set()
    for width in (1280, 390):
        page.set_viewport_size({"width": width, "height": 800})
        cut.update(f"{width}, {found}" for found in page.evaluate(f"() => window.tour.visit({CUT_PLACEHOLDERS})"))
    assert not cut, "\n".join(sorted(cut))
    nameless = page.evaluate(f"() => window.tour.visit({NAMELESS % LUN_A})")
    assert not nameless, "\n".join(nameless)


def test_notices_cover_neither_the_header_nor_the_save_bar(cluster: Any, visit: Any) -> None:
    page = visit(cluster.nodes[0], "#/configuration?part=defaults", locale="de-DE").page
    add_errors = """async (count) => {
      const { notice } = await import("/static/widgets/notices.js");
      for (let n = 0; n < count; n++) notice(`${n} ${"word ".repeat(count * 10)}`, { error: {} });
    }"""
    option(page, "polling-interval").fill("6")
    expect(page.locator(".save-bar")).to_be_visible()
    for count, panel in ((1, "configuration"), (5, "nodes")):
        page.evaluate(add_errors, count)
        for width in (1280, 900, 390):
            page.set_viewport_size({"width": width, "height": 700})
            page.evaluate("(panel) => { location.hash = `#/${panel}`; }", panel)
            expect(page.locator(f"[data-panel={panel}]")).to_be_visible()
            assert page.evaluate(COVERED) == [], (panel, width)

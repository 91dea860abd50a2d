"""Web page benchmark in Debian's Chromium: the time until the first paint, and that of a frame while the matrix scrolls.

The page records its first paint as a mark of the Performance API, with the browser's clock.
"""

import contextlib
import shutil
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from playwright.sync_api import Browser, Page, sync_playwright

from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.fake_members import add_fake_members
from scripts.benchmarks.support.harness import WAIT_SECONDS, scratch_directory
from scripts.benchmarks.support.large_cluster import NEVER_MS, agent_with_peers, allow_luns, write_many_luns, wwid
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import Cluster, Node, wait_for

ARGUMENTS = ("--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking")
VIEWPORT = {"width": 1440, "height": 900}
MATRIX = "#/multipath"
SCREENS = {"the first screen": "", "the matrix": MATRIX}
"""The address of each screen. In revisions without an overview, the first screen is the matrix."""

FIRST_PAINT = "() => performance.getEntriesByType('mark').find(({name}) => name.endsWith('-first-paint'))?.startTime"
MEAN_FRAME = """async () => {
  const grid = document.querySelector(".grid");
  const frames = 40;
  const began = await new Promise(requestAnimationFrame);
  let ended;
  for (let frame = 1; frame <= frames; frame++) {
    grid.scrollTop = 240 * frame;
    ended = await new Promise(requestAnimationFrame);
  }
  return (ended - began) / frames;
}"""


class _Site(NamedTuple):
    """An agent's page, and the cookies and the local storage of a login."""

    browser: Browser
    url: str
    session: Any

    @contextlib.contextmanager
    def page(self, address: str) -> Iterator[Page]:
        """Open the address in a new browser context, whose cache is empty."""
        with self.browser.new_context(viewport=VIEWPORT, storage_state=self.session) as context:
            page = context.new_page()
            page.goto(self.url + address)
            yield page


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Measure each version's page in turn: 200 LUNs on 16 nodes that are online, and 1,000 LUNs on 32 nodes of which one is."""
    loads, scrolls = (5, 3) if quick else (15, 7)
    with _chromium() as browser:
        with baseline.both(partial(agent_with_peers, 200, 16, web=True)) as ((current, _), (earlier, _)):
            rows = _first_paint_rows("web 200 x 16", (_log_in(browser, current), _log_in(browser, earlier)), loads, baseline)
        with baseline.both(partial(_agent_with_stored_peers, 1_000, 32)) as (current, earlier):
            sites = _log_in(browser, current), _log_in(browser, earlier)
            rows += _first_paint_rows("web 1,000 x 32", sites, loads, baseline)
            frames, earlier_frames = baseline.alternate(sites, partial(_frame_ms, luns=1_000), scrolls)
    return [*rows, ResultRow("web 1,000 x 32: a frame while scrolling", "ms", frames, NO_REGRESSION).against(earlier_frames)]


@contextlib.contextmanager
def _chromium() -> Iterator[Browser]:
    """Launch a headless browser."""
    program = shutil.which("chromium") or shutil.which("chromium-headless-shell")
    assert program is not None, "there is no chromium: apt install chromium"
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=list(ARGUMENTS))
        try:
            yield browser
        finally:
            browser.close()


@contextlib.contextmanager
def _agent_with_stored_peers(luns: int, nodes: int) -> Iterator[Node]:
    """Yield an agent whose peers exist only as stored health in its database."""
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(directory, 1, web=True, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 0}})
        stack.callback(cluster.stop)
        node = cluster.nodes[0]
        write_many_luns(node, luns)
        node.run("init", "--manage")
        add_fake_members(node, nodes - 1, [wwid(number) for number in range(luns)])
        node.start_host()
        node.start_agent()
        allow_luns(node, luns)
        yield node


def _log_in(browser: Browser, node: Node) -> _Site:
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(str(node.ask("POST", "/v1/web/links").json["url"]))
        page.wait_for_selector("#connection[data-state=live]", timeout=1000 * WAIT_SECONDS)
        return _Site(browser, f"http://127.0.0.1:{node.web_port}/", context.storage_state())


def _first_paint_rows(title: str, sites: tuple[_Site, _Site], loads: int, baseline: Baseline) -> list[ResultRow]:
    rows = []
    for screen, address in SCREENS.items():
        current, earlier = baseline.alternate(sites, partial(_first_paint_ms, address=address), loads)
        rows.append(ResultRow(f"{title}: first paint of {screen}", "ms", current, NO_REGRESSION).against(earlier))
    return rows


def _first_paint_ms(site: _Site, address: str) -> float:
    with site.page(address) as page:
        return _wait_for_first_paint(page)


def _wait_for_first_paint(page: Page) -> float:
    """Return the milliseconds from the navigation to the first frame with the cluster's data."""
    return float(wait_for("the first paint", lambda: page.evaluate(FIRST_PAINT), WAIT_SECONDS, every=0.05))


def _frame_ms(site: _Site, luns: int) -> float:
    """Scroll the matrix by 240 pixels in each frame, and return the mean time of a frame."""
    with site.page(MATRIX) as page:
        page.wait_for_selector(f".grid[aria-rowcount='{luns + 1}']", timeout=1000 * WAIT_SECONDS)
        return float(page.evaluate(MEAN_FRAME))

"""Web page benchmark in Debian's Chromium: the time to paint a changed cell, to load the page and to render many changes.

The page records marks with the browser's clock (Performance API). A change is timed from the moment the agent stored it (agent
trace, CLOCK_MONOTONIC) to the first frame that shows it. Both clocks run on one machine and are correlated through wall time.
"""

import contextlib
import shutil
import time
from collections.abc import Callable, Iterator
from statistics import median
from typing import Any

from playwright.sync_api import Browser, Page, Route, sync_playwright

from scripts.benchmarks.interfaces.matrix import NEVER_MS, allow_luns, other_members, write_many_luns, wwid
from scripts.benchmarks.support.fake_members import add_fake_members
from scripts.benchmarks.support.harness import TraceReader, log_progress, scratch_directory
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import Cluster, Node, running, wait_for

ARGUMENTS = ("--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking")
CELLS_PER_ROW = 5
PAUSE_SECONDS = 0.4
WINDOW_SECONDS = 1.0
"""The time allowed for the browser to finish setting up a new window."""
VIEWPORT = {"width": 1440, "height": 900}

MARKS = "() => performance.getEntriesByType('mark').map(({name, startTime, detail}) => ({name, at: startTime, detail}))"
ORIGIN = "() => performance.timeOrigin"
MEASURES = "() => performance.getEntriesByName('matrix-update').map(({duration}) => duration)"
CLEAR = "() => { performance.clearMarks(); performance.clearMeasures(); }"
SCROLL_TO_END = """async () => {
  const grid = document.querySelector(".grid");
  const times = [];
  let last = await new Promise(requestAnimationFrame);
  for (let at = 0; at < grid.scrollHeight; at += 240) {
    grid.scrollTop = at;
    const now = await new Promise(requestAnimationFrame);
    times.push(now - last);
    last = now;
  }
  return times;
}"""


def measure(quick: bool) -> list[ResultRow]:
    """Measure a real agent's page with cells from simulated members: 200 LUNs on 16 nodes, and 1,000 LUNs on 32 nodes."""
    with chromium() as browser:
        return [*_small(browser, 15 if quick else 60, 5 if quick else 15), *_large(browser, 3 if quick else 8)]


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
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
def agent_with_peers(luns: int, nodes: int) -> Iterator[tuple[Node, Callable[[int, int], None]]]:
    """Yield an agent that receives other members' health over the network, and a function that changes one of their cells."""
    with scratch_directory() as directory:
        cluster = Cluster(directory, 1, web=True, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 0}})
        node = cluster.nodes[0]
        write_many_luns(node, luns)
        with running(cluster):
            allow_luns(node, luns)
            with other_members(node, luns, nodes - 1) as change:
                yield node, change


def _small(browser: Browser, rounds: int, loads: int) -> list[ResultRow]:
    luns, nodes = 200, 16
    with agent_with_peers(luns, nodes) as (node, change):
        first = _first_paints(browser, node, luns, loads)
        rested = _first_paints(browser, node, luns, loads // 2, WINDOW_SECONDS)
        page = open_page(browser, node, luns)
        latencies = _changes(page, node, change, rounds, nodes - 1, luns)
        bursts = _bursts(page, change, rounds)
        page.context.close()
    return [
        ResultRow("web 200 x 16: a cell changed, from the agent's store to the frame", "ms", latencies, CPU_TARGET),
        ResultRow("web 200 x 16: first paint", "ms", first, CPU_TARGET),
        ResultRow("web 200 x 16: first paint in a window that was open before", "ms", rested),
        ResultRow("web 200 x 16: the frame in which 1,000 cells change", "ms", bursts),
    ]


def _large(browser: Browser, loads: int) -> list[ResultRow]:
    """Measure a large cluster whose other members exist only as stored health in the agent's database."""
    luns, nodes = 1000, 32
    with scratch_directory() as directory:
        cluster = Cluster(directory, 1, web=True, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 0}})
        node = cluster.nodes[0]
        write_many_luns(node, luns)
        try:
            node.run("init")
            add_fake_members(node, nodes - 1, [wwid(number) for number in range(luns)])
            node.start_host()
            node.start_agent()
            allow_luns(node, luns)
            cold, *warm = _first_paints(browser, node, luns, loads + 1)
            page = open_page(browser, node, luns)
            frames = page.evaluate(SCROLL_TO_END)
            page.context.close()
        finally:
            cluster.stop()
    return [
        ResultRow("web 1,000 x 32: first paint", "ms", tuple(warm), CPU_TARGET),
        ResultRow("web 1,000 x 32: first paint after the agent's start", "ms", (cold,)),
        ResultRow("web 1,000 x 32: a frame while scrolling 14,400 pixels a second", "ms", tuple(frames)),
    ]


def open_page(browser: Browser, node: Node, luns: int) -> Page:
    """Return a page that is logged in and has loaded its rows."""
    context = browser.new_context(viewport=VIEWPORT)
    page = context.new_page()
    page.goto(str(node.ask("POST", "/v1/web/links").json["url"]))
    page.wait_for_selector("#connection[data-state=live]")
    page.wait_for_selector(f".grid[aria-rowcount='{luns + 1}']", timeout=60_000)
    return page


def _first_paints(browser: Browser, node: Node, luns: int, loads: int, rest: float = 0) -> tuple[float, ...]:
    """Return the times from navigation to the first frame with rows. Each load uses a new browser context with an empty cache."""
    page = open_page(browser, node, luns)
    cookies = page.context.cookies()
    page.context.close()
    times = []
    for _ in range(loads):
        context = browser.new_context(viewport=VIEWPORT)
        context.add_cookies(cookies)  # type: ignore[arg-type]
        page = context.new_page()
        time.sleep(rest)
        page.goto(f"http://127.0.0.1:{node.web_port}/")
        times.append(_mark(page, "matrix-first-paint")["at"])
        context.close()
    return tuple(times)


def _mark(page: Page, name: str) -> Any:
    return wait_for(f"the mark {name}", lambda: next((m for m in page.evaluate(MARKS) if m["name"] == name), None), 30, every=0.02)


def _changes(page: Page, node: Node, change: Callable[[int, int], None], rounds: int, members: int, luns: int) -> tuple[float, ...]:
    """Change one visible cell at a time, and return the latencies from the agent's trace entry to the painted frame."""
    traces = TraceReader([node])
    shift = time.time_ns() - time.monotonic_ns()
    origin = float(page.evaluate(ORIGIN))
    latencies: list[float] = []
    for number in range(rounds):
        traces.read_new()
        page.evaluate(CLEAR)
        change(number % members, number * 7 % luns)
        painted = _mark(page, "matrix-painted")
        entries = [
            ns for kind, name, ns in traces.read_new()[node.name] if kind == "health" and name.startswith(f"m{number % members + 1}:")
        ]
        if not entries:
            continue  # Another member's change arrived in between.
        latencies.append(origin + painted["at"] - (entries[0] + shift) / 1e6)
        time.sleep(PAUSE_SECONDS)
    log_progress(f"web: {len(latencies)} of {rounds} changes timed, median {median(latencies):.0f} ms")
    return tuple(latencies)


def _bursts(page: Page, change: Callable[[int, int], None], rounds: int) -> tuple[float, ...]:
    """Rewrite the agent's responses so that 1,000 cells change, and return the frame times that the page measures."""
    degraded = False

    def altered(route: Route) -> None:
        answer = route.fetch()
        body = answer.json()
        whole = route.fetch(url=route.request.url.partition("&changed_since")[0]).json()
        body["resources"] = [row for row in whole["resources"] if row["kind"] == "multipath.map"]
        for row in body["resources"]:
            for name in list(row["cells"])[:CELLS_PER_ROW]:
                row["cells"][name] = ["degraded", 1, 2, ["path-failed"]] if degraded else ["healthy", 2, 2]
        route.fulfill(response=answer, json=body)

    page.route("**/v1/matrix?*changed_since*", altered)
    frame_times: list[float] = []
    for number in range(rounds):
        degraded = not degraded
        page.evaluate(CLEAR)
        change(0, number)
        wait_for("the frame is measured", lambda: page.evaluate(MEASURES), 30, every=0.02)
        frame_times.append(max(page.evaluate(MEASURES)))
        time.sleep(PAUSE_SECONDS)
    page.unroute("**/v1/matrix?*changed_since*")
    return tuple(frame_times)

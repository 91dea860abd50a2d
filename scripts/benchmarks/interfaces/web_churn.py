"""Web page benchmark under continuous changes: the cost of a frame with and without changes, and the tab's memory growth.

Cost is the CPU time of the page's main thread, as reported by `Performance.getMetrics` in the DevTools protocol. An idle page draws
no frames, so frames are compared while the page scrolls. A separate result row shows the cost of changes on an idle page.
"""

import contextlib
import itertools
import threading
import time
from collections.abc import Callable, Iterator
from statistics import median

from playwright.sync_api import CDPSession, Page

from scripts.benchmarks.interfaces.web import agent_with_peers, chromium, open_page
from scripts.benchmarks.support.table import ResultRow, Statistic, Target

CELLS_PER_SECOND = 30
ROUND_SECONDS = 3
SETTLE_MS = 1500
SAMPLES = 10
SCROLL_UP_AND_DOWN = """async (milliseconds) => {
  const grid = document.querySelector(".grid");
  let frames = 0;
  for (const end = performance.now() + milliseconds; performance.now() < end; frames++) {
    grid.scrollTop = 42 * Math.abs(((frames + 30) % 60) - 30);
    await new Promise(requestAnimationFrame);
  }
  grid.scrollTop = 0;
  return frames;
}"""
"""A script that scrolls one row per frame, up and down over the first screens, which contain the changing rows."""
LAST_RECEIVED = "() => performance.getEntriesByName('matrix-received').at(-1)?.detail"


def measure(quick: bool) -> list[ResultRow]:
    """Run the benchmark with 1,000 LUNs on 16 nodes."""
    luns, nodes = 1000, 16
    with chromium() as browser, agent_with_peers(luns, nodes) as (node, change):
        return _rows(open_page(browser, node, luns), change, luns, nodes, quick)


def _rows(page: Page, change: Callable[[int, int], None], luns: int, nodes: int, quick: bool) -> list[ResultRow]:
    """Return the result rows for an open page. `change(member, lun)` toggles one cell."""
    session = page.context.new_cdp_session(page)
    session.send("Performance.enable")
    # Change the same 64 LUNs on all members, so that most changes are visible and the table stays comparable over a long run.
    cells = ((number % (nodes - 1), number % 64 * 7 % luns) for number in itertools.count())

    def step() -> None:
        change(*next(cells))

    with _changing(page, step):
        _frame_ms(page, session)  # Warm up the JavaScript compiler.
    calm, busy, heap, resting = [], [], [], []
    for _ in range(3 if quick else 10):
        page.wait_for_timeout(SETTLE_MS)
        calm.append(_frame_ms(page, session))
        with _changing(page, step):
            busy.append(_frame_ms(page, session))
    seconds = 20 if quick else 600
    with _changing(page, step):
        for _ in range(SAMPLES):
            before = _metrics(session)
            page.wait_for_timeout(1000 * seconds / SAMPLES)
            after = _metrics(session)
            resting.append(1000 * (after["ThreadTime"] - before["ThreadTime"]) / (after["Timestamp"] - before["Timestamp"]))
            heap.append(_heap_mb(session))
    name = f"web {luns:,} x {nodes}, {CELLS_PER_SECOND} cells a second"
    first, last = tuple(heap[:3]), tuple(heap[-3:])
    grown = f"the limit is the same at the beginning; {median(last) - median(first):+.2f} MB"
    return [
        ResultRow(
            f"{name}: CPU of a scrolling frame", "ms", tuple(busy), Target(Statistic.RATIO, 1.2), tuple(calm), "the limit has no changes"
        ),
        ResultRow(f"{name}: CPU a second at rest", "ms", tuple(resting)),
        ResultRow(f"{name}: the tab's heaps after {seconds} s", "MB", last, Target(Statistic.RATIO, 1.1), first, grown),
    ]


@contextlib.contextmanager
def _changing(page: Page, step: Callable[[], None]) -> Iterator[None]:
    """Change cells at a steady rate while the context is active."""
    done = threading.Event()

    def run() -> None:
        for due in itertools.count(time.monotonic(), 1 / CELLS_PER_SECOND):
            if done.wait(due - time.monotonic()):
                return
            step()

    shown = page.evaluate(LAST_RECEIVED)
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert page.evaluate(LAST_RECEIVED) != shown, "no change came to the page"


def _metrics(session: CDPSession) -> dict[str, float]:
    return {metric["name"]: metric["value"] for metric in session.send("Performance.getMetrics")["metrics"]}


def _frame_ms(page: Page, session: CDPSession) -> float:
    before = _metrics(session)["ThreadTime"]
    frames = int(page.evaluate(SCROLL_UP_AND_DOWN, 1000 * ROUND_SECONDS))
    return 1000 * (_metrics(session)["ThreadTime"] - before) / frames


def _heap_mb(session: CDPSession) -> float:
    """Return the MB used by scripts and DOM elements after garbage collection."""
    session.send("HeapProfiler.collectGarbage")
    usage = session.send("Runtime.getHeapUsage")
    return float(usage["usedSize"] + usage.get("embedderHeapUsedSize", 0)) / 1e6

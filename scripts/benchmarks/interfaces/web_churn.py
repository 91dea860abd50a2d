"""The page while cells keep changing: what a frame costs then, beside one without changes, and whether the tab's memory stays level.

Costs are the CPU time of the page's main thread as Chromium counts it (DevTools protocol, `Performance.getMetrics`). A page at rest draws
no frames, so frames are compared while it scrolls; what the changes cost a page at rest is a row of its own.
"""

import contextlib
import itertools
import threading
import time
from collections.abc import Callable, Iterator
from statistics import median

from playwright.sync_api import CDPSession, Page

from scripts.benchmarks.interfaces.web import chromium, open_page, reported
from scripts.benchmarks.support.table import Judged, Row, Target

CELLS_A_SECOND = 30
ROUND_SECONDS = 3
SETTLE_MS = 1500
SAMPLES = 10
SCROLL = """async (milliseconds) => {
  const grid = document.querySelector(".grid");
  let frames = 0;
  for (const end = performance.now() + milliseconds; performance.now() < end; frames++) {
    grid.scrollTop = 42 * Math.abs(((frames + 30) % 60) - 30);
    await new Promise(requestAnimationFrame);
  }
  grid.scrollTop = 0;
  return frames;
}"""
"""A row a frame, up and down over the first screens, where the rows are that change."""
SHOWN = "() => performance.getEntriesByName('matrix-received').at(-1)?.detail"


def measure(quick: bool) -> list[Row]:
    """1,000 LUNs on 16 nodes."""
    luns, nodes = 1000, 16
    with chromium() as browser, reported(luns, nodes) as (node, change):
        return _rows(open_page(browser, node, luns), change, luns, nodes, quick)


def _rows(page: Page, change: Callable[[int, int], None], luns: int, nodes: int, quick: bool) -> list[Row]:
    """The rows of an open page. `change(member, lun)` turns one cell."""
    session = page.context.new_cdp_session(page)
    session.send("Performance.enable")
    # The same 64 LUNs on all members: most changes are in sight, and the table stays of one kind however long it runs.
    cells = ((number % (nodes - 1), number % 64 * 7 % luns) for number in itertools.count())

    def step() -> None:
        change(*next(cells))

    with _changing(page, step):
        _frame_ms(page, session)  # compiles what the rounds run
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
            heap.append(_held_mb(session))
    name = f"web {luns:,} x {nodes}, {CELLS_A_SECOND} cells a second"
    first, last = tuple(heap[:3]), tuple(heap[-3:])
    grown = f"the limit is the same at the beginning; {median(last) - median(first):+.2f} MB"
    return [
        Row(f"{name}: CPU of a scrolling frame", "ms", tuple(busy), Target(Judged.RATIO, 1.2), tuple(calm), "the limit has no changes"),
        Row(f"{name}: CPU a second at rest", "ms", tuple(resting)),
        Row(f"{name}: the tab's heaps after {seconds} s", "MB", last, Target(Judged.RATIO, 1.1), first, grown),
    ]


@contextlib.contextmanager
def _changing(page: Page, step: Callable[[], None]) -> Iterator[None]:
    """Cells change meanwhile, evenly spaced."""
    done = threading.Event()

    def run() -> None:
        for due in itertools.count(time.monotonic(), 1 / CELLS_A_SECOND):
            if done.wait(due - time.monotonic()):
                return
            step()

    shown = page.evaluate(SHOWN)
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert page.evaluate(SHOWN) != shown, "no change came to the page"


def _metrics(session: CDPSession) -> dict[str, float]:
    return {each["name"]: each["value"] for each in session.send("Performance.getMetrics")["metrics"]}


def _frame_ms(page: Page, session: CDPSession) -> float:
    before = _metrics(session)["ThreadTime"]
    frames = int(page.evaluate(SCROLL, 1000 * ROUND_SECONDS))
    return 1000 * (_metrics(session)["ThreadTime"] - before) / frames


def _held_mb(session: CDPSession) -> float:
    """What scripts and elements hold once the garbage is gone."""
    session.send("HeapProfiler.collectGarbage")
    usage = session.send("Runtime.getHeapUsage")
    return float(usage["usedSize"] + usage.get("embedderHeapUsedSize", 0)) / 1e6

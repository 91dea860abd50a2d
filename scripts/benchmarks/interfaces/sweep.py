"""Interfaces benchmark: the CPU time of every read, and of the main writes, on clusters of several sizes and in several states.

The clusters of all sizes and versions run at the same time. They take turns with each read, so that a change of the machine's speed
affects neither a growth nor a ratio. They run each action together, because an action mostly waits.
"""

import contextlib
import itertools
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TypeVar

from scripts.benchmarks.interfaces.actions import ACTIONS, Action
from scripts.benchmarks.interfaces.meters import Cost, IdleCost, cpu_cost, held_ms, median_cost, watch_idle
from scripts.benchmarks.interfaces.reads import Call, Read, all_reads, uncovered
from scripts.benchmarks.interfaces.report import HELD_MS, Measured, result_rows, wide_table
from scripts.benchmarks.interfaces.selection import Selection, Size
from scripts.benchmarks.interfaces.site import NotUnderstood, Scale, Site, State, new_site
from scripts.benchmarks.support.baseline import Baseline
from scripts.benchmarks.support.harness import log_progress
from scripts.benchmarks.support.loop_probe import LoopProbe, loop_probe
from scripts.benchmarks.support.table import MIN_ROUNDS, ResultRow

PROBE_SECONDS = 0.001
LONG_READ_MS = 1_500.0
"""A read that costs this much gets one sample, because a poll that falls into it hardly matters."""
_Result = TypeVar("_Result")


def measure(quick: bool, baseline: Baseline, selection: Selection) -> list[ResultRow]:
    """Measure the selected rows, and print their table."""
    if selection.only_list:
        print("\n".join(filter(selection.includes, row_names())))
        return []
    return _run(selection, Scale(rounds=1 if quick else MIN_ROUNDS, nodes=selection.nodes), baseline)


def attempt(baseline: Baseline) -> list[ResultRow]:
    """Run every row once with 4 LUNs and short periods, as a smoke test."""
    return _run(Selection(sizes=(Size(4),), alone=True), Scale(0.5, 0.2, changes=10, incidents=10, rounds=1), baseline)


def row_names() -> list[str]:
    """Return the names of all rows, each of which begins with its state."""
    reads = [f"{state}: {read.title}" for read in all_reads() for state in read.states]
    return [*reads, *(f"{action.state}: {action.title}" for action in ACTIONS)]


def _run(selection: Selection, scale: Scale, baseline: Baseline) -> list[ResultRow]:
    if missing := uncovered([name.partition(": ")[2] for name in row_names()]):
        raise AssertionError(f"these have neither a row nor a reason: {', '.join(missing)}")
    if not any(map(selection.includes, row_names())):
        raise AssertionError("no row matches: see --list")
    with contextlib.ExitStack() as stack:
        current = [stack.enter_context(new_site(size, scale)) for size in selection.sizes]
        earlier = []
        if not selection.alone:
            with baseline.activated():
                earlier = [stack.enter_context(new_site(size, scale)) for size in selection.sizes]
        sweep = _Sweep(current, earlier, selection)
        try:
            sweep.run()
        finally:
            print(wide_table(list(sweep.rows.values()), selection.sizes), end="", flush=True)
    rows = list(sweep.rows.values())
    if failed := [row.name for row in rows if row.error]:
        raise AssertionError(f"these rows have failed: {'; '.join(failed)}")
    return result_rows(rows)


class _Sweep:
    """One run through the states."""

    def __init__(self, current: Sequence[Site], earlier: Sequence[Site], selection: Selection) -> None:
        self._sites = sorted([*current, *earlier], key=lambda site: site.size)
        self._earlier = earlier
        self._selection = selection
        self._scale = current[0].scale
        self._idle: dict[Site, IdleCost] = {}
        self._began = time.monotonic()
        self.rows: dict[str, Measured] = {}

    def run(self) -> None:
        self._progress(f"starting {len(self._sites)} clusters")
        self._on_all(Site.start)
        for state in State:
            reads = [read for read in all_reads() if state in read.states and self._selection.includes(f"{state}: {read.title}")]
            actions = [action for action in ACTIONS if action.state is state and self._selection.includes(f"{state}: {action.title}")]
            if not reads and not actions:
                continue
            self._progress(f"{state}: setting up")
            self._on_all(partial(Site.enter, state=state))
            self._on_all(Site.wait_quiet)
            if reads:
                self._watch_idle(polls=0.3, tries=1)
                self._measure_reads(state, reads)
            if any(action.includes_idle for action in actions):
                self._watch_idle(polls=1, tries=2)
            for action in actions:
                self._measure_action(action)

    def _watch_idle(self, polls: float, tries: int) -> None:
        """Measure the idle cost for this many poll intervals. The cheapest try counts, because a rare scan may fall into another."""
        seconds = polls * self._scale.poll_seconds

        def cheapest(site: Site) -> IdleCost:
            return min((watch_idle(site, seconds) for _ in range(tries)), key=lambda idle: idle.during(seconds))

        self._idle = dict(zip(self._sites, self._on_all(cheapest), strict=True))

    def _measure_reads(self, state: State, reads: Sequence[Read]) -> None:
        """Go through all reads in each round. Polls then come between the samples of a read, as they do between a user's questions."""
        calls: dict[tuple[str, Site], Call] = {}
        for read, site in itertools.product(reads, self._sites):
            row = self.rows.setdefault(f"{state}: {read.title}", Measured(f"{state}: {read.title}", read.is_narrow))
            with self._noting_failure(row, site):
                calls[row.name, site] = read.prepare(site)
        samples: dict[tuple[str, Site], list[Cost]] = defaultdict(list)
        for number in range(self._scale.rounds):
            self._progress(f"{state}: {len(reads)} reads, round {number + 1} of {self._scale.rounds}")
            for (name, site), call in calls.items():
                taken = samples[name, site]
                if number == 0 or (taken and taken[0].total < LONG_READ_MS):
                    with self._noting_failure(self.rows[name], site):
                        taken.append(cpu_cost(site, call, self._idle[site]))
        self._progress(f"{state}: the time for which each read holds up the agent")
        held = self._measure_held({key: call for key, call in calls.items() if samples[key]}, samples)
        for (name, site), taken in samples.items():
            if taken:
                self._record(self.rows[name], site, median_cost(taken, held.get((name, site), ())))

    def _measure_held(
        self, calls: dict[tuple[str, Site], Call], samples: dict[tuple[str, Site], list[Cost]]
    ) -> dict[tuple[str, Site], list[float]]:
        """Probe the largest clusters. A read that costs the agent little cannot hold it up for long, and is left out."""
        held: dict[tuple[str, Site], list[float]] = defaultdict(list)
        with contextlib.ExitStack() as stack:
            probes: dict[Site, LoopProbe] = {}
            for site in self._sites:
                if site.size == self._sites[-1].size and site.first.agent is not None:
                    probes[site] = stack.enter_context(loop_probe(site.first.socket, PROBE_SECONDS, site.first.agent.pid))
            for number, ((name, site), call) in itertools.product(range(self._scale.rounds), calls.items()):
                cost, taken = median_cost(samples[name, site], ()), held[name, site]
                if site not in probes or cost.agent < HELD_MS / 4:
                    continue
                # A poll can only lengthen the time, so a short one needs no second sample.
                if number == 0 or (max(taken, default=0.0) > HELD_MS / 2 and cost.total < LONG_READ_MS):
                    with self._noting_failure(self.rows[name], site):
                        taken.append(held_ms(call, probes[site]))
        return held

    def _measure_action(self, action: Action) -> None:
        name = f"{action.state}: {action.title}"
        row = self.rows[name] = Measured(name)
        self._progress(name)

        def run(site: Site) -> None:
            with self._noting_failure(row, site):
                site.wait_quiet()
                began = time.monotonic()
                cost = action.run(site)
                idle_ms = 1000 * self._idle[site].during(time.monotonic() - began) if action.includes_idle else 0.0
                self._record(row, site, cost._replace(agent=max(0.0, cost.agent - idle_ms)))

        self._on_all(run)

    def _record(self, row: Measured, site: Site, cost: Cost) -> None:
        if not row.error:
            (row.baseline if site in self._earlier else row.costs)[site.size] = cost

    @contextlib.contextmanager
    def _noting_failure(self, row: Measured, site: Site) -> Iterator[None]:
        """Let the run continue after a failed request. The row then has no figures."""
        try:
            yield
        except (AssertionError, LookupError, OSError) as error:
            if isinstance(error, NotUnderstood) and site in self._earlier:
                row.baseline_lacks = True
                return
            row.error = f"{'the baseline' if site in self._earlier else 'this tree'} with {site.size} LUNs: {error!r}"
            row.costs.clear()
            self._progress(f"{row.name} has failed on {row.error}")

    def _on_all(self, work: Callable[[Site], _Result]) -> list[_Result]:
        threads = ThreadPoolExecutor(len(self._sites))
        try:
            return list(threads.map(work, self._sites))
        finally:
            threads.shutdown(wait=False)  # After an error, stopping the clusters ends the waits of the other threads.

    def _progress(self, text: str) -> None:
        log_progress(f"interfaces, {time.monotonic() - self._began:3.0f} s: {text}")

"""The table of the benchmark `interfaces`, and its targets."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from scripts.benchmarks.interfaces.actions import IDLE, IMPORT, REFUSED_IMPORT, START
from scripts.benchmarks.interfaces.meters import Cost
from scripts.benchmarks.interfaces.selection import Size
from scripts.benchmarks.support.baseline import NO_REGRESSION
from scripts.benchmarks.support.table import ResultRow, Statistic, Target, aligned, number_text

MAX_GROWTH = 1.2
"""In relation to the growth of the paths: 12 times for 10 times the LUNs."""
MAX_NARROW_GROWTH = 2.0
NOISE_MS = 2.0
"""A smaller figure counts as this much in a growth."""
JUDGED_SIZE = Size(1_000)
"""The size at which the targets against the baseline apply."""
HELD_MS = 34.0
"""The longest time for which a read may hold up the agent."""
COMPARED_FIGURES = {
    f"empty: {IMPORT}": "agent",
    "healthy: lun add {spare_wwid} --alias spare": "agent",
    "healthy: lun set lun-0000 no-path-retry=24": "agent",
    f"healthy: {START}": "agent",
    f"healthy: {IDLE}": "agent",
    "healthy: audit --local": "total",
    "history: incidents --since 366d --summary": "total",
    "healthy: san ok-to-stop CT1 --settle 0s": "total",
    "history: dump": "total",
    "outage: check --checkmk": "total",
    "outage: a scrape of the metrics port": "agent",
    "outage: lun show lun-0000": "agent",
    "outage: guest show 100": "agent",
    f"healthy: {REFUSED_IMPORT}": "agent",
}
"""The rows that must not regress, each with the figure that is compared with the baseline's."""
TARGETS = {
    "growth": "grow faster than 1.2 times the paths",
    "narrow": "are about one LUN, guest or page, and grow more than 2 times in the agent",
    "held": "are reads that hold up the agent for too long",
    "baseline": "cost more than in the baseline",
}


@dataclass
class Measured:
    """One row's costs at each size."""

    name: str
    is_narrow: bool = False
    costs: dict[Size, Cost] = field(default_factory=dict)
    baseline: dict[Size, Cost] = field(default_factory=dict)
    baseline_lacks: bool = False
    error: str = ""

    def growth(self, figure: str) -> float | None:
        """Return the ratio of a figure at the largest and the smallest size, or None if there is only one."""
        if len(self.costs) <= 1:
            return None
        small, large = (max(NOISE_MS, getattr(self.costs[size], figure)) for size in (min(self.costs), max(self.costs)))
        return float(large / small)

    def ratio(self, size: Size, figure: str) -> float | None:
        """Return a figure in relation to the baseline's, or None if one of them is missing."""
        current, earlier = (getattr(costs.get(size), figure, None) for costs in (self.costs, self.baseline))
        return current / earlier if current is not None and earlier else None


def misses(row: Measured) -> list[str]:
    """Return the keys of the `TARGETS` that the row misses."""
    missed = []
    total, agent = row.growth("total"), row.growth("agent")
    if total and agent:
        small, large = min(row.costs), max(row.costs)
        if max(total, agent) > MAX_GROWTH * (large.luns * large.paths) / (small.luns * small.paths):
            missed.append("growth")
        if row.is_narrow and agent > MAX_NARROW_GROWTH:
            missed.append("narrow")
    if JUDGED_SIZE in row.costs and (row.costs[JUDGED_SIZE].held or 0.0) > HELD_MS:
        missed.append("held")
    if row.name in COMPARED_FIGURES and (row.ratio(JUDGED_SIZE, COMPARED_FIGURES[row.name]) or 0.0) > NO_REGRESSION.bound:
        missed.append("baseline")
    return missed


def wide_table(rows: Sequence[Measured], sizes: Sequence[Size]) -> str:
    """Format one line for each row, the costliest first."""
    largest = sizes[-1]
    compares = any(row.baseline or row.baseline_lacks for row in rows)
    head = ["CPU ms (* has a target against the baseline)"]
    head += [f"{figure} {size}" for size in sizes for figure in ("client", "agent")]
    head += ["held", "growth", "agent's", *(["baseline", "ratio", "agent's", "held's"] if compares else []), "missed"]
    lines = [head]
    for row in sorted(rows, key=lambda row: -row.costs[largest].total if largest in row.costs else 0.0):
        figures = [getattr(row.costs.get(size), figure, None) for size in sizes for figure in ("client", "agent")]
        figures += [getattr(row.costs.get(largest), "held", None), row.growth("total"), row.growth("agent")]
        cells = list(map(_cell, figures))
        if compares:
            cells.append("lacks it" if row.baseline_lacks else _cell(getattr(row.baseline.get(largest), "total", None)))
            cells += [_cell(row.ratio(largest, figure), digits=2) for figure in ("total", "agent", "held")]
        verdict = "FAILED" if row.error else " ".join(misses(row))
        lines.append([row.name + (" *" if row.name in COMPARED_FIGURES else ""), *cells, verdict])
    return aligned(lines, left=(0, len(head) - 1)) + f"The bound on `held` is {number_text(HELD_MS)} ms at {JUDGED_SIZE} LUNs.\n\n"


def _cell(value: float | None, digits: int = 1) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.{digits}f}"


def result_rows(rows: Sequence[Measured]) -> list[ResultRow]:
    """Return the number of rows that miss each target, and every figure as a detail."""
    missed = [key for row in rows for key in misses(row)]
    results = [
        ResultRow(f"interfaces: `{key}`, rows that {words}", "rows", (missed.count(key),), Target(Statistic.MEDIAN, 0))
        for key, words in TARGETS.items()
        if key != "baseline" or any(row.baseline for row in rows)
    ]
    for row in rows:
        for size, cost in row.costs.items():
            results += _details(f"interfaces {size}: {row.name}", cost, row.baseline[size]._asdict() if size in row.baseline else {})
    return results


def _details(name: str, cost: Cost, baseline: Mapping[str, float | None]) -> list[ResultRow]:
    figures = {figure: value for figure, value in cost._asdict().items() if value is not None}
    return [ResultRow(f"{name}: {key}", "ms", (value,), baseline=baseline.get(key), is_detail=True) for key, value in figures.items()]

"""The result table of a benchmark run: percentiles, targets and verdicts, as text and JSON."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from statistics import median
from typing import Any


class Statistic(Enum):
    """The statistic of a row that is compared with its target."""

    BASELINE = "median / baseline"
    MEDIAN = "median"
    WORST = "worst"
    SHARE = "share"
    NOTHING = "shown only"


@dataclass(frozen=True, slots=True)
class Target:
    """A bound on a statistic. It is a lower bound for `SHARE` and an upper bound otherwise."""

    statistic: Statistic = Statistic.NOTHING
    bound: float = 0.0


MIN_ROUNDS = 3
"""The number of rounds that a comparison with the baseline needs for a verdict."""


@dataclass(frozen=True, slots=True)
class ResultRow:
    """One measurement. `values` are in `unit`. `limit` optionally holds the raw limit's rounds from the same run, in the same unit."""

    name: str
    unit: str
    values: tuple[float, ...]
    target: Target = Target()
    limit: tuple[float, ...] = ()
    note: str = ""
    baseline: float | None = None
    """The median of the same row at the baseline's revision, if that was measured."""
    goal: Target = Target()
    """A stricter bound than the target. Missing it is no failure."""
    is_detail: bool = False
    """Whether the benchmark has printed the figure in a table of its own, so that only the JSON repeats it."""

    def against(self, baseline_values: Iterable[float]) -> "ResultRow":
        """Return the row with the median of the baseline's rounds."""
        return replace(self, baseline=median(baseline_values))

    @property
    def median(self) -> float:
        return median(self.values)

    @property
    def ratio(self) -> float | None:
        """The row's median divided by the limit's median, or None if there is no limit."""
        return self.median / median(self.limit) if self.limit else None

    @property
    def baseline_ratio(self) -> float | None:
        """The row's median divided by the baseline's, or None if there is no such ratio."""
        return self.median / self.baseline if self.baseline else None

    @property
    def meets_target(self) -> bool | None:
        return self.meets(self.target)

    def meets(self, target: Target) -> bool | None:
        """Return whether the row is within a bound, or None if there is no bound or no sufficient measurement."""
        match target.statistic:
            case Statistic.BASELINE:
                if self.baseline is None or len(self.values) < MIN_ROUNDS:
                    return None
                return self.median <= target.bound * self.baseline
            case Statistic.MEDIAN:
                return self.median <= target.bound
            case Statistic.WORST:
                return max(self.values) <= target.bound
            case Statistic.SHARE:
                return self.median >= target.bound
            case Statistic.NOTHING:
                return None


def percentile(values: Iterable[float], share: float) -> float:
    """Return the sorted value at index `n * share`, which is how `limit.py` computes percentiles."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def target_text(target: Target, unit: str) -> str:
    """Format a target for display."""
    bound = number_text(target.bound)
    match target.statistic:
        case Statistic.BASELINE:
            return f"<= {target.bound:g} x baseline"
        case Statistic.MEDIAN:
            return f"<= {bound} {unit}"
        case Statistic.WORST:
            return f"<= {bound} {unit} (worst)"
        case Statistic.SHARE:
            return f">= {bound} {unit}"
        case Statistic.NOTHING:
            return ""


def table(rows: Sequence[ResultRow]) -> str:
    """Format the rows as an aligned text table, followed by their notes."""
    head = ("what", "n", "median", "p99", "max", "limit", "ratio", "baseline", "ratio", "target", "goal")
    lines = [head, *(_cells(row) for row in rows if not row.is_detail)]
    return aligned(lines, left=(0, 9, 10)) + "".join(f"{row.name}: {row.note}\n" for row in rows if row.note)


def aligned(lines: Sequence[Sequence[str]], left: Collection[int]) -> str:
    """Format the cells in columns, with a rule below the first line. The columns that are not in `left` are aligned to the right."""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    text = [
        "  ".join(
            cell.ljust(width) if column in left else cell.rjust(width)
            for column, (cell, width) in enumerate(zip(line, widths, strict=True))
        )
        for line in lines
    ]
    text.insert(1, "-" * len(text[0]))
    return "".join(f"{line.rstrip()}\n" for line in text)


def rows_json(rows: Iterable[ResultRow]) -> list[dict[str, Any]]:
    """Return the rows as JSON-compatible data."""
    return [
        {
            "name": row.name,
            "unit": row.unit,
            "count": len(row.values),
            "median": row.median,
            "p99": percentile(row.values, 0.99),
            "max": max(row.values),
            "limit_median": median(row.limit) if row.limit else None,
            "limit_p99": percentile(row.limit, 0.99) if row.limit else None,
            "ratio": row.ratio,
            "baseline_median": row.baseline,
            "judged": row.target.statistic.value,
            "target": row.target.bound if row.meets_target is not None else None,
            "holds": row.meets_target,
            "goal": row.goal.bound if row.meets(row.goal) is not None else None,
            "goal_holds": row.meets(row.goal),
            "note": row.note,
        }
        for row in rows
    ]


def _cells(row: ResultRow) -> tuple[str, ...]:
    single = len(row.values) == 1
    return (
        row.name,
        str(len(row.values)),
        f"{number_text(row.median)} {row.unit}",
        "-" if single else number_text(percentile(row.values, 0.99)),
        "-" if single else number_text(max(row.values)),
        number_text(median(row.limit)) if row.limit else "-",
        f"{row.ratio:.1f}" if row.ratio is not None else "-",
        number_text(row.baseline) if row.baseline is not None else "-",
        f"{row.baseline_ratio:.2f}" if row.baseline_ratio is not None else "-",
        _verdict(row, row.target),
        _verdict(row, row.goal),
    )


def _verdict(row: ResultRow, target: Target) -> str:
    if target.statistic is Statistic.NOTHING:
        return "-"
    verdict = {True: "met", False: "MISSED", None: "no verdict"}[row.meets(target)]
    return f"{target_text(target, row.unit)}: {verdict}"


def number_text(value: float) -> str:
    """Format a number with about three significant digits and no exponent."""
    if value == int(value) and abs(value) < 1e6:
        return str(int(value))
    if abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}" if abs(value) >= 1 else f"{value:.3f}"

"""The result table of a benchmark run: percentiles, targets and verdicts, as text and JSON."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from statistics import median
from typing import Any


class Statistic(Enum):
    """The statistic of a row that is compared with its target."""

    RATIO = "median / limit"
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


CPU_TARGET = Target(Statistic.BASELINE, 1.15)
"""The target of the rows whose time depends on the machine's CPU."""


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

    @property
    def median(self) -> float:
        return median(self.values)

    @property
    def ratio(self) -> float | None:
        """The row's median divided by the limit's median, or None if there is no limit."""
        return self.median / median(self.limit) if self.limit else None

    @property
    def compared_value(self) -> float | None:
        """The value that is compared with the target, or None if there is no target."""
        match self.target.statistic:
            case Statistic.RATIO:
                return self.ratio
            case Statistic.BASELINE:
                return self.median / self.baseline if self.baseline else None
            case Statistic.MEDIAN:
                return self.median
            case Statistic.WORST:
                return max(self.values)
            case Statistic.SHARE:
                return self.median
            case Statistic.NOTHING:
                return None

    @property
    def meets_target(self) -> bool | None:
        """Whether the target is met, or None if there is no target."""
        figure = self.compared_value
        if figure is None:
            return None
        return figure >= self.target.bound if self.target.statistic is Statistic.SHARE else figure <= self.target.bound


def percentile(values: Iterable[float], share: float) -> float:
    """Return the sorted value at index `n * share`, which is how `limit.py` computes percentiles."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def target_text(row: ResultRow) -> str:
    """Format the row's target for display."""
    bound = _number(row.target.bound)
    match row.target.statistic:
        case Statistic.RATIO:
            return f"<= {bound} x limit"
        case Statistic.BASELINE:
            return f"<= {bound} x baseline"
        case Statistic.MEDIAN:
            return f"<= {bound} {row.unit}"
        case Statistic.WORST:
            return f"<= {bound} {row.unit} (worst)"
        case Statistic.SHARE:
            return f">= {bound} {row.unit}"
        case Statistic.NOTHING:
            return "-"


def table(rows: Sequence[ResultRow]) -> str:
    """Format the rows as an aligned text table, followed by their notes."""
    head = ("what", "n", "median", "p99", "max", "limit", "ratio", "baseline", "target", "")
    lines = [head, *(_cells(row) for row in rows)]
    widths = [max(len(line[column]) for line in lines) for column in range(len(head))]
    text = [
        "  ".join(
            cell.ljust(width) if column in (0, 8, 9) else cell.rjust(width)
            for column, (cell, width) in enumerate(zip(line, widths, strict=True))
        )
        for line in lines
    ]
    text.insert(1, "-" * len(text[0]))
    text += [f"{row.name}: {row.note}" for row in rows if row.note]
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
            "note": row.note,
        }
        for row in rows
    ]


def _cells(row: ResultRow) -> tuple[str, ...]:
    single = len(row.values) == 1
    return (
        row.name,
        str(len(row.values)),
        f"{_number(row.median)} {row.unit}",
        "-" if single else _number(percentile(row.values, 0.99)),
        "-" if single else _number(max(row.values)),
        _number(median(row.limit)) if row.limit else "-",
        f"{row.ratio:.1f}" if row.ratio is not None else "-",
        _number(row.baseline) if row.baseline is not None else "-",
        target_text(row),
        {True: "ok", False: "OVER", None: ""}[row.meets_target],
    )


def _number(value: float) -> str:
    """Format a number with about three significant digits and no exponent."""
    if value == int(value) and abs(value) < 1e6:
        return str(int(value))
    if abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.1f}" if abs(value) >= 10 else f"{value:.2f}" if abs(value) >= 1 else f"{value:.3f}"

"""The result of a comparison, and its text."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from scripts.comparison.differences import Difference, Kind, differences
from scripts.comparison.recording import Recording

SHOWN_DIFFERENCES = 20
_SHOWN_NAMES = 3
_WIDTH = 130
_CONTEXT = 50
"""How many characters of a long line are shown before the first that differs."""


@dataclass
class Comparison:
    """The result for the scenarios so far. `old` and `new` are the names of the trees."""

    old: str
    new: str
    scenarios: int = 0
    answers: int = 0
    failures: dict[str, list[str]] = field(default_factory=dict)
    """The reasons, by the scenario that could not be compared."""
    groups: dict[tuple[Kind, tuple[str, ...]], list[Difference]] = field(default_factory=dict)
    """The repetitions of each distinct difference."""

    @property
    def is_equal(self) -> bool:
        return bool(self.answers) and not self.failures and not self.groups

    def add(self, scenario: str, old: Recording, new: Recording) -> str:
        """Compare the recordings of a scenario, and return its result in a few words."""
        for tree, recording in ((self.old, old), (self.new, new)):
            if reasons := _failures(recording):
                more = f" (and {len(reasons) - 1} more)" if reasons[1:] else ""
                self.failures.setdefault(scenario, []).append(f"{tree}: {reasons[0]}{more}")
        differing = set()
        for difference in differences(scenario, old, new):
            self.groups.setdefault((difference.change.kind, difference.change.essence), []).append(difference)
            differing.add((difference.step, difference.question))
        self.scenarios += 1
        self.answers += new.count
        if scenario in self.failures:
            return "FAILED"
        return f"{len(differing)} of {new.count} answers differ" if differing else f"{new.count} answers are equal"

    def lines(self, *, show_all: bool = False) -> Iterator[str]:
        """Yield the verdict, the scenarios that failed, and each distinct difference with its first example."""
        yield self._verdict()
        for scenario, reasons in self.failures.items():
            yield from ("", f"Scenario {scenario} could not be compared:", *(f"  {reason}" for reason in reasons))
        groups = sorted(self.groups.values(), key=lambda group: (list(Kind).index(group[0].change.kind), -len(group)))
        shown = groups if show_all else groups[:SHOWN_DIFFERENCES]
        if shown:
            yield from ("", f"- {self.old}", f"+ {self.new}")
        for group in shown:
            yield from ("", *_group_lines(group, show_all))
        if len(shown) < len(groups):
            yield from ("", f"{len(groups) - len(shown)} more are not shown. Add --all, or name fewer scenarios.")

    def _verdict(self) -> str:
        examined = f"{_count(self.answers, 'answer')} in {_count(self.scenarios, 'scenario')}"
        if self.is_equal:
            return f"No differences between {self.old} and {self.new} ({examined})."
        results = [_count(len(self.groups), "distinct difference")] if self.groups else []
        if self.failures:
            results.append(f"{_count(len(self.failures), 'scenario')} could not be compared")
        return f"{self.old} and {self.new}: {', and '.join(results) or 'nothing was compared'} ({examined})."


def _failures(recording: Recording) -> list[str]:
    if recording.failures:
        return recording.failures
    if not recording.answers:
        return ["it has recorded nothing"]
    return [f"step {step!r} has recorded nothing" for step, answers in recording.answers.items() if not answers]


def _group_lines(group: list[Difference], show_all: bool) -> Iterator[str]:
    first = group[0]
    change = first.change
    verb = "added" if change.old is None else "removed" if change.new is None else "changed"
    where = f", {change.path}" if change.path else ""
    yield f"{change.kind.value} {verb}: `{first.question}`{where} ({first.scenario}: {first.step})"
    start = max(0, _equal_length(change.old or "", change.new or "") - _CONTEXT)
    for sign, text in (("-", change.old), ("+", change.new)):
        if text is not None:
            yield f"  {sign} {text if show_all else _excerpt(text, start)}"
    if group[1:]:
        limit = None if show_all else _SHOWN_NAMES
        questions = _names((f"`{item.question}`" for item in group), limit)
        places = _names((f"{item.scenario}: {item.step}" if show_all else item.scenario for item in group), limit)
        yield f"  {len(group)} times, in {questions} ({places})"


def _equal_length(old: str, new: str) -> int:
    """Return how many characters both texts have in common at their start."""
    shorter = min(len(old), len(new))
    return next((position for position in range(shorter) if old[position] != new[position]), shorter)


def _excerpt(text: str, start: int) -> str:
    if len(text) <= _WIDTH:
        return text
    return ("…" if start else "") + text[start : start + _WIDTH] + ("…" if text[start + _WIDTH :] else "")


def _names(names: Iterable[str], limit: int | None) -> str:
    distinct = list(dict.fromkeys(names))
    shown = distinct[:limit]
    return ", ".join(shown) + (f" and {len(distinct) - len(shown)} more" if shown != distinct else "")


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"

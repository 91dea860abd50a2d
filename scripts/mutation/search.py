"""The search for a test that fails without a condition.

Only a test in which a condition is true can notice its absence. So the tests first run unchanged, and record their true conditions.
The folder of tests that mirrors a module catches most of its mutants, so the other tests run only if some are left.
"""

import math
import os
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from scripts.mutation.conditions import Condition
from scripts.mutation.forks import Forks, Job, Result, Run

SECONDS_PER_CONDITION = 12.0
"""The time of the tests that one condition gets in each pass. Thousands of tests reach some conditions."""
TRACE_TIMEOUT_SECONDS = 120
_SHORTEST_TIMEOUT_SECONDS = 10
_TIMEOUT_FACTOR = 5
_REPORT_EVERY = 100


class Search:
    """The state of one search. `tests` has the IDs of the tests, and `report` prints progress."""

    def __init__(self, conditions: Sequence[Condition], tests: Sequence[str], forks: Forks, report: Callable[[str], None]) -> None:
        self.uncaught = set(range(len(conditions)))
        self.reached: set[int] = set()
        self.failing: list[str] = []
        """The tests that fail without a mutant. They prove nothing."""
        self._conditions = conditions
        self._tests = tests
        self._files = [test.partition("::")[0] for test in tests]
        self._forks = forks
        self._report = report
        self._passing_runs: set[tuple[int, ...]] = set()

    def run(self) -> None:
        folders = tuple(mirror_of(condition.file) for condition in self._conditions)
        near = {test for test, file in enumerate(self._files) if file.startswith(folders)}
        for tests in (near, set(range(len(self._tests))) - near):
            if tests and self.uncaught:
                self._try(sorted(tests))

    def _try(self, tests: Sequence[int]) -> None:
        self._report(f"Running {len(tests):,} tests, to see which of {len(self.uncaught):,} conditions they reach.")
        by_file = defaultdict(list)
        for test in tests:
            by_file[self._files[test]].append(test)
        reaching: defaultdict[int, list[Result]] = defaultdict(list)
        self._forks.complete(self._trace(tuple(of_file), reaching) for of_file in by_file.values())
        self.reached.update(reaching)
        self._forks.complete(self._mutations(reaching))

    def _mutations(self, reaching: Mapping[int, Sequence[Result]]) -> Iterator[Job]:
        for position, number in enumerate(sorted(reaching)):
            if position % _REPORT_EVERY == 0:
                self._report(f"Making condition {position + 1:,} of {len(reaching):,} false.")
            yield self._catch(number, self._choose(number, reaching[number]))

    def _trace(self, tests: tuple[int, ...], reaching: defaultdict[int, list[Result]]) -> Job:
        while tests:
            results = yield Run(tests, seconds=TRACE_TIMEOUT_SECONDS, stops_at_failure=False)
            tests = tests[len(results) :]
            for result in results:
                if not result.passed:
                    self.failing.append(self._tests[result.test])
                    continue
                for number in result.were_true & self.uncaught:
                    reaching[number].append(result._replace(were_true=frozenset()))

    def _choose(self, number: int, candidates: Iterable[Result]) -> list[Result]:
        """Return the tests that fit into a condition's time, with those next to its module first."""
        own_test = f"{mirror_of(self._conditions[number].file)}test_{PurePosixPath(self._conditions[number].file).name}"

        def closeness(result: Result) -> int:
            return len(PurePosixPath(os.path.commonpath([own_test, self._files[result.test]])).parts)

        chosen = []
        seconds = 0.0
        for result in sorted(candidates, key=lambda result: (-closeness(result), result.seconds)):
            if seconds >= SECONDS_PER_CONDITION:
                break
            chosen.append(result)
            seconds += result.seconds
        # The tests of a file stay together and in their order, because they share fixtures.
        ranks = {file: rank for rank, file in enumerate(dict.fromkeys(self._files[result.test] for result in chosen))}
        return sorted(chosen, key=lambda result: (ranks[self._files[result.test]], result.test))

    def _catch(self, number: int, candidates: Sequence[Result]) -> Job:
        timeout = _SHORTEST_TIMEOUT_SECONDS + math.ceil(_TIMEOUT_FACTOR * max(result.seconds for result in candidates))
        tests = tuple(result.test for result in candidates)
        while tests:
            results = yield Run(tests, number, timeout)
            if results[-1].passed:
                return
            # The failure counts only if the same tests pass with the condition. One of them may need a test that was not chosen.
            tried = tests[: len(results)]
            if tried in self._passing_runs or (yield Run(tried, None, timeout))[-1].passed:
                self._passing_runs.add(tried)
                self.uncaught.discard(number)
                return
            tests = tests[len(results) :]


def mirror_of(file: str) -> str:
    """Return the folder with the tests of a module, with a final slash."""
    return f"tests/{PurePosixPath(file).parent}/"

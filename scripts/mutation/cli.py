"""The command line of `./scripts/mutants`."""

import argparse
import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from scripts.mutation.conditions import Condition, conditions_of
from scripts.mutation.forks import Forks
from scripts.mutation.guards import GUARDS, SURVIVORS, entry_of, listed_survivors, modules_in
from scripts.mutation.search import Search, mirror_of
from scripts.mutation.switches import Switches

_FAST_TESTS = "not (slow or nightly or lab or browser)"


class _SearchPlugin:
    """A pytest plugin that runs the search in place of the tests."""

    def __init__(self, conditions: Sequence[Condition], switches: Switches, jobs: int) -> None:
        self.search: Search | None = None
        self._conditions = conditions
        self._switches = switches
        self._jobs = jobs
        self._started = time.monotonic()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if not session.testsfailed:
            forks = Forks(session.items, self._switches, self._jobs)
            search = Search(self._conditions, [item.nodeid for item in session.items], forks, self._report)
            search.run()
            self.search = search
        return True

    def _report(self, progress: str) -> None:
        print(f"{time.monotonic() - self._started:5.0f} s: {progress}", file=sys.stderr, flush=True)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="scripts/mutants",
        description="Make one condition of an `if` statement false at a time, and list those that no fast test needs.",
        epilog=f"Give each of them a test. If it cannot change a verdict, a write or an authorization, add it to {SURVIVORS} instead. "
        "The exit status is 1 if a condition has neither.",
    )
    parser.add_argument("paths", nargs="*", type=Path, metavar="PATH", help=f"modules or folders (default: {', '.join(GUARDS)})")
    parser.add_argument("--near", action="store_true", help="run only the tests in the modules' own folders, which saves minutes")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="the number of processes (default: all cores)")
    return parser


def _run_search(root: Path, conditions: Sequence[Condition], *, near: bool, jobs: int) -> Search | None:
    """Return the finished search, or None if pytest has printed why it could not run."""
    switches = Switches(root, conditions)
    switches.install()
    folders = {mirror_of(condition.file) for condition in conditions}
    tests = sorted(folder for folder in folders if (root / folder).is_dir()) if near else []
    options = ["-qq", "--no-header", "--capture=sys", "--tb=line", "-p", "no:cacheprovider", "--hypothesis-profile=unshrunk"]
    plugin = _SearchPlugin(conditions, switches, jobs)
    pytest.main([*options, "--ignore=tests/host", "--ignore=tests/browser", "-m", _FAST_TESTS, *(tests or ["tests"])], [plugin])
    return plugin.search


def main() -> int:
    parser = _parser()
    arguments = parser.parse_args()
    root = Path.cwd()
    paths = [path.resolve() for path in arguments.paths or map(Path, GUARDS)]
    for path in paths:
        if not (path.is_relative_to(root) and (path.is_dir() or (path.is_file() and path.suffix == ".py"))):
            parser.error(f"{path} is neither a module nor a folder of this project")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")

    listed = listed_survivors(root)
    all_conditions = conditions_of(root, modules_in(root, paths))
    conditions = [condition for condition in all_conditions if (condition.file, condition.name) not in listed]
    search = _run_search(root, conditions, near=arguments.near, jobs=arguments.jobs)
    if search is None:
        return 2

    for test in search.failing:
        print(f"Not used, because it fails without a mutant: {test}")
    for number in sorted(search.uncaught):
        condition = conditions[number]
        print(f"{condition.file}:{condition.line}: {'not needed' if number in search.reached else 'never true'}: {entry_of(condition)}")
    caught = len(conditions) - len(search.uncaught)
    print(
        f"{len(all_conditions):,} conditions: {caught:,} caught, {len(all_conditions) - len(conditions):,} listed with a reason, "
        f"{len(search.uncaught):,} without a test or a reason."
    )
    return 1 if search.uncaught or search.failing else 0


if __name__ == "__main__":
    sys.exit(main())

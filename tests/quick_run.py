"""The selection of the quick run, `./scripts/test`, from the list in `quick-run.txt`."""

from pathlib import Path

ROOT = Path(__file__).parents[1]
EXCLUDED_MARKS = frozenset({"slow", "nightly", "lab", "browser"})


def listed_paths():
    """Return the files and folders of the list."""
    lines = (ROOT / "tests/quick-run.txt").read_text().splitlines()
    return [ROOT / line for line in lines if line and not line.startswith("#")]


def listed_files():
    """Return the test files of the list, including those in its folders."""
    files = set()
    for path in listed_paths():
        files.update(path.rglob("test_*.py") if path.is_dir() else [path])
    return files


def mark_quick_tests(items):
    """Mark the tests of the quick run, so that `--rest` can select exactly the others."""
    files = listed_files()
    for item in items:
        if item.path in files and EXCLUDED_MARKS.isdisjoint(mark.name for mark in item.iter_markers()):
            item.add_marker("quick")

"""The README repeats only the headline figures, and they equal those on the page of benchmarks."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
README = (ROOT / "README.md").read_text()
BENCHMARKS = (ROOT / "docs/internals/benchmarks.md").read_text()
_FIGURE = re.compile(r"\b(\d+(?:\.\d+)?) (ms|s|kB|MB|GB)\b")

SOURCES = {
    "A 10 kB change": [("| Pathmesh | 8 |", 0), ("| etcd 3.4, with the same job | 8 |", 0)],
    "A failed path": [("a failed path of an idle map", 0), ("while the map does I/O", 0)],
    "A crashed node": [("an agent is killed", 0), ("| | all others show it as `offline`", 0)],
    "An idle agent": [("| Resident memory", 0), ("| User time", 0), ("| Resident memory", 2), ("| User time", 2)],
}
"""For each row of the README, the source of each figure: a text in one line of the benchmarks, and the figure's position in that line."""


def measured(text: str, position: int) -> tuple[str, str]:
    [line] = [line for line in BENCHMARKS.splitlines() if text in line]
    return _FIGURE.findall(line)[position]


def headline_rows() -> list[list[str]]:
    """Return the measurement and the result of each row in the README's table of figures."""
    section = README.partition("\n## Figures\n")[2].partition("\n## ")[0]
    return [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")][1:]


@pytest.mark.parametrize("start", SOURCES)
def test_a_headline_figure_equals_its_source(start: str) -> None:
    [result] = [result for measurement, result in headline_rows() if measurement.startswith(start)]
    assert _FIGURE.findall(result) == [measured(*source) for source in SOURCES[start]]


def test_the_readme_has_no_figure_without_a_source() -> None:
    assert len(headline_rows()) == len(SOURCES)
    prose = re.sub(r"^```.*?^```", "", README, flags=re.MULTILINE | re.DOTALL)
    for row in headline_rows():
        prose = prose.replace(" | ".join(row), "")
    assert _FIGURE.findall(prose) == []

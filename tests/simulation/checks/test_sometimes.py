"""The table of rare paths."""

from scripts.simulation.checks.sometimes import ALL, ELSEWHERE, missing, observed, table
from scripts.simulation.scenario import Scenario
from scripts.simulation.world import product_hooks


def test_what_never_happened_is_said() -> None:
    happened = dict.fromkeys(ALL, 3) | {"late edit": 0}
    assert missing(happened) == ["late edit"]
    lines = table(happened).splitlines()
    assert len(lines) == len(ALL)
    assert next(line for line in lines if line.startswith("late edit")).split()[-1] == "never"
    assert next(line for line in lines if line.startswith("send refused")).split()[-1] == "3"


def test_what_no_random_run_comes_to_is_not_missed() -> None:
    assert set(ELSEWHERE) < set(ALL)
    assert missing({}) == [name for name in ALL if name not in ELSEWHERE]


def test_what_shows_only_while_it_lasts_is_seen() -> None:
    story = Scenario(5)
    story.split({"n1"})
    story.wait(30)
    for _ in range(3):
        story.kill("n2")
        story.wait(5)
        story.start("n2")
        story.wait(5)
    product_hooks.flip(story["n3"].running, 7)
    story.wait(30)
    story.agree()
    happened = observed(story.world, story.check.oracle)
    assert not {"suspicion withheld", "member flapping", "divergence found", "state refolded"} & set(missing(happened))
    assert story["n3"].running.counters["states_refolded"] == 1 and not happened["keys frozen"] and not happened["guest"]

"""Observers of a simulated world, which must not affect the run."""

from random import Random

import pytest

from scripts.simulation.checks.checker import Checker
from scripts.simulation.faults import FAULTS
from scripts.simulation.users import USER_ACTIONS
from scripts.simulation.world.world import World


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_an_observer_does_not_change_a_run(seed: int) -> None:
    traces = []
    for watched in (True, False):
        world, random = World(seed, 4), Random(seed)
        if watched:
            Checker(world)
        for machine in list(world.machines.values()):
            world.start(machine)
        for name in ("edit", "crash", "contest", "copy", "wipe", "burst", "restore", "resolve", "partition", "clone", "health"):
            world.run(1_500)
            {**USER_ACTIONS, **FAULTS}[name][0](world, random)
        world.run(10_000)
        traces.append(world.trace.hexdigest)
    assert traces[0] == traces[1]

"""The catalogue of all drills, and random sampling from it."""

import random

from scripts.drills.drill import Drill
from scripts.drills.faults import (
    clients,
    clocks,
    crashes,
    damage,
    disks,
    hosts,
    members,
    network,
    previous_release,
    restores,
    trials,
    users,
    versions,
    web,
)

_MODULES = (clients, clocks, crashes, damage, disks, hosts, members, network, previous_release, restores, trials, users, versions, web)
_GROUPS = [[value for value in vars(module).values() if isinstance(value, Drill)] for module in _MODULES]
DRILLS = {drill.name: drill for drill in sorted((drill for group in _GROUPS for drill in group), key=lambda drill: drill.number)}


def sample(seed: int) -> list[Drill]:
    """Return one random short drill from each module that has any."""
    rng = random.Random(seed)
    chosen = [rng.choice(short) for group in _GROUPS if (short := [drill for drill in group if not drill.long])]
    return sorted(chosen, key=lambda drill: drill.number)

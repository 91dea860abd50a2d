"""The plan of a run: which mutants there are, and which of them share a boot."""

import hashlib
import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from random import Random

from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.generator import Change, Stored, mutate
from scripts.hostlab.mutation.setups import HOSTS, Layer

WHOLE_HOST = "host"
"""The setup name of the steps on which all setups depend."""
_ATTEMPTS = 20
"""How often a mutant is drawn again if the run already has it."""


@dataclass(frozen=True)
class StoredStep:
    """The things that one step of a setup has stored. For `secret`, see `Step`."""

    setup: str
    layer: Layer
    things: tuple[Stored, ...]
    secret: str = ""


@dataclass(frozen=True)
class Mutant:
    """One change to one setup. `number` counts from 1 within a run."""

    number: int
    setup: str
    layer: Layer
    change: Change
    secret: str = ""


@dataclass(frozen=True)
class Round:
    """One audit and one reboot of a host. Without mutants, it tests the unchanged setups."""

    manager: Manager
    mutants: tuple[Mutant, ...] = ()

    @property
    def name(self) -> str:
        """A file name that differs for different rounds."""
        numbers = "-".join(str(mutant.number) for mutant in self.mutants) or "unchanged"
        return f"{self.manager}-{numbers}-{hashlib.sha256(repr(self).encode()).hexdigest()[:8]}"

    @property
    def setups(self) -> list[str]:
        """The names of the setups that the host has. A late setup takes time to build, so it is left out unless it is tested."""
        mutated = {mutant.setup for mutant in self.mutants}
        return [setup.name for setup in HOSTS[self.manager].setups if not (setup.late and mutated) or setup.name in mutated]

    @property
    def controls(self) -> list[str]:
        """The unchanged setups beside several mutants. If one of them suffers, a mutant has affected more than its own setup."""
        mutated = {mutant.setup for mutant in self.mutants}
        return [name for name in self.setups if name not in mutated] if len(self.mutants) > 1 else []

    def split(self, suspected: Layer) -> list["Round"]:
        """Return one round for each mutant of the suspected layer and one for all others, or two halves if there is no such mutant."""
        groups = [(mutant,) for mutant in self.mutants if mutant.layer is suspected] or [self.mutants[: len(self.mutants) // 2]]
        others = tuple(mutant for mutant in self.mutants if not any(mutant in group for group in groups))
        return [Round(self.manager, group) for group in (*groups, others) if group]


def plan(seed: int, count: int, stored: Mapping[Manager, Sequence[StoredStep]]) -> list[Round]:
    """Return the rounds of the unchanged hosts, and rounds with `count` mutants. A larger count begins with the same mutants."""
    random, numbers = Random(seed), iter(range(1, count + 1))
    rounds = [Round(manager) for manager in HOSTS]
    drawn: set[tuple[Manager, Change]] = set()
    for manager, setups in _groups(random):
        mutants = []
        for setup, number in zip(setups, numbers, strict=False):
            steps = [step for step in stored[manager] if step.setup == setup and step.things]
            for _ in range(_ATTEMPTS):
                step = random.choice(steps)
                change = mutate(random, random.choice(step.things))
                if (manager, change) not in drawn:
                    break
            drawn.add((manager, change))
            mutants.append(Mutant(number, setup, step.layer, change, step.secret))
        if not mutants:
            break
        rounds.append(Round(manager, tuple(mutants)))
    return rounds


def _groups(random: Random) -> Iterator[tuple[Manager, list[str]]]:
    """Yield the setups to mutate in each round, without end: for each host in turn, all but one control, and then the whole host."""
    for manager in itertools.cycle(random.sample(list(HOSTS), len(HOSTS))):
        setups = HOSTS[manager].setups
        control = random.choice([setup for setup in setups if not setup.late])
        yield manager, [setup.name for setup in setups if setup is not control]
        yield manager, [WHOLE_HOST]

"""Seeded scenarios: a setup with its users and labels, and several rounds of faults, each followed by the same questions."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from random import Random
from typing import NamedTuple

from agent.demo.setups.catalogue import SETUPS
from agent.demo.setups.wiring import Wiring
from tests.agent.cluster.san.setups.admin import Target, targets, true_labels
from tests.agent.cluster.san.setups.cluster import NODES
from tests.agent.cluster.san.setups.hosts import FACTS, USER_LINES, User

LUNS = 2
ROUNDS = 3
COMBINED_QUESTIONS = 12


class Label(NamedTuple):
    """A label that differs from the truth. It is missing if its value is empty."""

    port: str
    field: str
    value: str


class Round(NamedTuple):
    """The failed parts, whether the kernel has removed their paths, and whether failed controllers are in maintenance."""

    faults: Sequence[str] = ()
    vanish: bool = False
    announced: bool = False


@dataclass(frozen=True)
class Scenario:
    """One scenario. Paste its `repr` into a test to keep it as an example."""

    setup: str
    rounds: Sequence[Round] = (Round(),)
    labelled: Sequence[str] = ("array", "controller", "fabric")
    """The fields that the admin has labelled."""
    bad_label: Label | None = None
    unzoned: Sequence[str] = ()
    users: Mapping[str, Mapping[int, User]] = field(default_factory=dict)
    maps_first: bool = False
    """Whether the maps exist before the users start. Otherwise a user of a path prevents the map."""
    unreadable: Mapping[str, str] = field(default_factory=dict)
    seed: int = 0
    """The seed for the questions about several parts, and for the node that reports in the plain format."""

    @property
    def wiring(self) -> Wiring:
        return SETUPS[self.setup](NODES)

    @property
    def is_tidy(self) -> bool:
        """Whether all labels are right and all facts are readable."""
        return self.labelled == Scenario.labelled and not self.bad_label and not self.unreadable

    def questions(self) -> list[tuple[Target, ...]]:
        """Return each single part, each pair of controllers, and some random combinations."""
        random, parts = Random(self.seed), targets(self.wiring)
        pairs = combinations([part for part in parts if part.kind == "controller"], 2)
        combined = [tuple(random.sample(parts, random.choice((2, 2, 3)))) for _ in range(COMBINED_QUESTIONS)]
        return [*((part,) for part in parts), *pairs, *combined]


def draw(seed: int) -> Scenario:
    """Return the scenario of a seed. Consecutive seeds cycle through the setups."""
    random, setup = Random(seed), list(SETUPS)[seed % len(SETUPS)]
    wiring = SETUPS[setup](NODES)
    labelled, bad_label = Scenario.labelled, None
    if random.random() < 0.35:
        labelled = tuple(name for name in labelled if random.random() < 0.5)
    if labelled and random.random() < 0.5:
        bad_label = _draw_label(random, wiring, labelled)
    fact = random.choice([name for name, fact in FACTS.items() if wiring.transport in fact.transports])
    affected = ["n2"] if FACTS[fact].process else random.choice([NODES, NODES, ["n2"]])
    return Scenario(
        setup,
        rounds=[_draw_round(random, wiring) for _ in range(ROUNDS)],
        labelled=labelled,
        bad_label=bad_label,
        unzoned=[random.choice(_zones(wiring))] if random.random() < 0.25 else [],
        users=_draw_users(random) if wiring.transport != "nvme" else {},
        maps_first=random.random() < 0.5,
        unreadable=dict.fromkeys(affected, fact),
        seed=seed,
    )


def _zones(wiring: Wiring) -> list[str]:
    """Return the sets of links that n2 can lack without losing a LUN. n1 sees every port of a switched SAN."""
    controllers = sorted({port.owner for port in wiring.visible_array_ports})
    return [f"n2+{part}" for part in [*wiring.fabrics, *(controllers if len(controllers) > 1 else ())]]


def _draw_round(random: Random, wiring: Wiring) -> Round:
    faults = {random.choice(random.choice([wiring.parts, wiring.controllers, _zones(wiring)])) for _ in range(random.choice((0, 1, 1, 2)))}
    return Round(sorted(faults), vanish=random.random() < 0.4, announced=random.random() < 0.6)


def _draw_label(random: Random, wiring: Wiring, fields: Sequence[str]) -> Label | None:
    name = random.choice(fields)
    values = {port.name: value for (port, other), value in true_labels(wiring).items() if other == name}
    if not values:
        return None
    port = random.choice(list(values))
    wrong = sorted({*values.values(), "", "typo"} - {values[port]})
    return Label(port, name, random.choice(wrong))


def _draw_users(random: Random) -> dict[str, dict[int, User]]:
    users = {node: {index: User(random.choice(list(USER_LINES))) for index in range(LUNS)} for node in NODES}
    if random.random() < 0.4:
        kind = random.choice([kind for kind in USER_LINES if kind != "nobody"])
        users["n2"][random.randrange(LUNS)] = User(kind, random.randrange(8))
    return users

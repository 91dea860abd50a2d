"""Seeded sequences of faults, each with one disturbance of one agent."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from agent.demo.setups.catalogue import SETUPS
from agent.demo.setups.wiring import Wiring
from tests.agent.sequences.disturbed.agents import DISTURBANCES

LUNS = ("vm-01", "vm-02")
_SETUPS = ("pure-fc", "me5-iscsi", "nvme-tcp", "pure-fc", "group-address", "nas", "direct-sas")


class Step(NamedTuple):
    """A change of the SAN, and the seconds until the next. The parts are named as in `SimulatedSan.fail`.

    The actions are `fail`, `remove`, `slow`, `flap` and `restore`, which ends all faults. `refuse` takes `NODE/LUN/COUNT`, and fails
    that many paths of one LUN on one node. `stop-multipathd` takes nodes, and is permanent.
    """

    action: str
    parts: tuple[str, ...] = ()
    seconds: float = 5


@dataclass(frozen=True)
class Plan:
    """The steps `before` and `after` the agent of `node` is away for `seconds`. Paste the `repr` into a test to keep it as an example."""

    before: Sequence[Step]
    disturbance: str
    node: str
    seconds: float
    after: Sequence[Step] = ()
    setup: str = "pure-fc"
    nodes: int = 3
    no_path_retry: str = "queue"
    """A number would let I/O begin to fail while the agent is away."""


def draw(seed: int) -> Plan:
    """Return the plan of a seed. Consecutive seeds cycle through the setups and the disturbances."""
    random, setup = Random(seed), _SETUPS[seed % len(_SETUPS)]
    nodes = ["n1", "n2", "n3"][: random.choice((2, 3, 3))]
    wiring = SETUPS[setup](nodes)
    steps = [_draw_step(random, wiring, nodes) for _ in range(random.choice((1, 2, 3)))]
    steps.append(Step("restore"))
    position = random.randrange(1, len(steps))
    disturbance = DISTURBANCES[seed % len(DISTURBANCES)]
    seconds = random.choice((3, 20, 45)) + round(random.random(), 2)
    node = random.choice(nodes)
    return Plan(steps[:position], disturbance, node, seconds, steps[position:], setup, len(nodes), random.choice(("queue", "fail")))


def _draw_step(random: Random, wiring: Wiring, nodes: Sequence[str]) -> Step:
    """Most faults hit the same place on several nodes, because then it takes every node's report to name the cause."""
    some_nodes = sorted(random.sample(nodes, random.choice((1, 2, 2))))
    seconds = random.choice((2, 15, 40))
    is_scsi = wiring.transport != "nvme"
    if is_scsi and random.random() < 0.2:
        lun, count = random.choice(LUNS), random.choice((1, 8))
        return Step("refuse", tuple(f"{node}/{lun}/{count}" for node in some_nodes), seconds)
    link = random.choice(wiring.links(nodes[0]))
    choices = [
        [link.host.name.replace(nodes[0], node) for node in some_nodes],
        [f"{node}+{link.array.owner}" for node in some_nodes],
        [link.array.name],
        [link.array.owner],
        [link.array.fabric or link.array.name],
    ]
    actions = ["fail", "fail", "fail", "remove", "flap", *(["slow"] if is_scsi else [])]
    return Step(random.choice(actions), tuple(random.choice(choices)), seconds)

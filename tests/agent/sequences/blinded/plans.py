"""Seeded plans: one harm on the node n2, and then steps that take information away and repair nothing."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

HARMED = "n2"
HARMS = (
    "one-side-down",
    "all-paths-down",
    "absent-after-boot",
    "direct-path-down",
    "all-paths-down",
    "one-path-after-boot",
    "shrunk",
    "mounted-twice",
    "path-in-fstab",
    "down-on-all-nodes",
    "unmapped",
)
_USERS = ("guest", "guest", "guest", "program", "mount", "none")
_OF_ANY_NODE = ("stop", "stop", "kill", "restart", "restart", "pause", "cut-off")
_OF_THE_HOST = ("stop-multipathd", "restart-multipathd", "drop-users", "drop-audit-facts")


class Step(NamedTuple):
    """One loss of information. The nodes are asked after `delay`, and again after a further `seconds`.

    `stop`, `kill`, `pause` and `cut-off` last until a later step needs that agent. The dropped facts never return.
    """

    action: str
    node: str = HARMED
    seconds: float = 12
    delay: float = 0


@dataclass(frozen=True)
class Plan:
    """Paste the `repr` into a test to keep it as an example."""

    harm: str
    steps: Sequence[Step]
    user: str = "guest"
    maintenance: bool = True
    nodes: int = 2
    mode: str = "monitor"
    has_warning: bool = False
    """Whether n1 has a failed path to another LUN. Such a warning outranks an unknown state."""
    shares_lun: bool = False
    """Whether that path leads to the harmed LUN instead, so that `check --lun` has the warning too."""


def draw(seed: int) -> Plan:
    """Return the plan of a seed. Consecutive seeds cycle through the harms."""
    random = Random(seed)
    nodes = ["n1", "n2", "n3"][: random.choice((2, 2, 3))]
    harm = HARMS[seed % len(HARMS)]
    steps = []
    for _ in range(random.choice((1, 2, 3, 3))):
        action = random.choice((*_OF_ANY_NODE, *_OF_THE_HOST))
        node = HARMED if random.random() < 0.7 else random.choice(nodes)
        seconds = 100 if action == "drop-users" else random.choice((2, 9, 20, 35))  # the last scan is trusted for 90 s
        steps.append(Step(action, node, seconds, random.choice((0, 1))))
    return Plan(
        harm,
        tuple(steps),
        user=random.choice(_USERS),
        maintenance=random.random() < 0.6,
        nodes=len(nodes),
        mode=random.choice(("monitor", "manage")),
        has_warning=random.random() < 0.4,
        shares_lun=random.random() < 0.5,
    )
